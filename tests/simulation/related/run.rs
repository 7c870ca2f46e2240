//! One run: rounds of calls under faults, then retrying and handling until nothing is left.

mod compose;

use std::collections::BTreeSet;
use std::rc::Rc;

use pocket_broker::engine::PendingState;
use pocket_broker::engine::definitions::{Definitions, QueueOptions};
use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Mode, Range, StoreName, transact};

use super::apply::{distinct, explain};
use super::calls::{Answer, Call, Filter, Id, LIMITED, MAX_LENGTH, QUEUES, Seconds, Step};
use super::check::{Snapshot, receivable};
use super::client::{Caller, DAY, ms};
use super::dice::{Dice, LONGEST_STEP};
use super::model::{Case, Message, Model, Place};
use super::world::{OBSERVER, Planned, World};
use crate::origin::{Kind, Violation};
use crate::relay::audit;
use crate::sabotage::Sabotage;

type Checked = Result<(), Violation>;

struct Run {
    world: World,
    dice: Dice,
    /// The states that explain everything so far. They differ only in what no view shows.
    models: Vec<Model>,
    /// The transactions that have received, or are about to.
    handlers: Vec<Handler>,
    cases: BTreeSet<Case>,
    /// False only for [`Sabotage::HiddenNoAfter`].
    compares_after: bool,
    is_traced: bool,
}

struct Handler {
    tab: usize,
    caller: Caller,
    is_batch: bool,
    /// What its commit will do.
    calls: Vec<Call>,
}

pub(super) fn run(seed: u64, sabotage: Option<Sabotage>, is_traced: bool) -> Result<BTreeSet<Case>, Violation> {
    let (world, dice, models) = (World::new(seed, sabotage), Dice::new(seed), vec![Model::default()]);
    let compares_after = sabotage != Some(Sabotage::HiddenNoAfter);
    let mut run = Run { world, dice, models, handlers: Vec::new(), cases: BTreeSet::new(), compares_after, is_traced };
    run.define();
    let keep = [0, 1, 2].map(|queue| run.dice.keep(queue));
    run.calmly(keep)?;
    // The first seeds are short, because the quick suite runs them.
    (0..20 + seed % 50).try_for_each(|_| run.any_round())?;
    run.drain()?;
    run.check_nothing_is_left()?;
    Ok(run.cases)
}

/// The messages whose handler the calls end.
pub(super) fn handled(calls: &[Call]) -> Vec<Id> {
    let ids = |call: &Call| match call {
        Call::Handled(ids) | Call::Fail { ids, .. } => ids.clone(),
        Call::Judged { items, .. } => items.iter().map(|(id, _)| *id).collect(),
        Call::Commit(calls) => handled(calls),
        _ => Vec::new(),
    };
    calls.iter().flat_map(ids).collect()
}

/// The [`Step::rivals`] of a tab's calls.
fn rivals_of(tab: usize, calls: &[Planned], answers: &[Answer]) -> Vec<Filter> {
    let rival = |(other, answer): (&Planned, &Answer)| match (&other.call, answer) {
        (Call::Redrive(filter) | Call::Discard(filter), Answer::Failed | Answer::Unknown) if other.tab != tab => {
            Some(*filter)
        }
        _ => None,
    };
    calls.iter().zip(answers).filter_map(rival).collect()
}

/// What a transaction has received in this round.
fn received_by(caller: &Caller, calls: &[Planned], answers: &[Answer]) -> Vec<Id> {
    let address = |caller: &Caller| caller.transaction.as_ref().map(Rc::as_ptr);
    let ids = |(other, answer): (&Planned, &Answer)| match (&other.call, answer) {
        (Call::Receive { .. }, Answer::Ids(ids)) if address(&other.caller) == address(caller) => ids.clone(),
        _ => Vec::new(),
    };
    calls.iter().zip(answers).flat_map(ids).collect()
}

impl Run {
    fn define(&mut self) {
        let broker = self.world.caller(OBSERVER).broker;
        let queues = QUEUES.map(|name| {
            let retention = self.dice.chance.one_in(3).then_some(true);
            let (max_age, poison_message_handling) = (retention.map(|_| ms(DAY)), Some(false));
            (name.into(), QueueOptions { retention, max_age, poison_message_handling, ..QueueOptions::default() })
        });
        let defined = self.world.complete(async move {
            broker.define(Definitions { queues: queues.into(), ..Definitions::default() }).await?;
            let limits = QueueOptions { max_length: Some(MAX_LENGTH as f64), ..QueueOptions::default() };
            broker.alter_queue(QUEUES[LIMITED], limits).await
        });
        defined.expect("the definitions are valid");
    }

    fn plan(&self, tab: usize, call: Call) -> Planned {
        Planned { tab, caller: self.world.caller(tab), call }
    }

    /// Moves the clock, unless a running message would expire: the simulation of tabs covers that.
    fn pass(&mut self, time: Seconds) -> bool {
        let now = self.models[0].now + time;
        let objects =
            |it: &Message| (it.place == Place::Running || it.is_abandoned) && it.expires.is_some_and(|at| at <= now);
        if self.models.iter().flat_map(|model| &model.messages).any(objects) {
            return false;
        }
        self.world.client.clock.set(ms(now));
        self.models.iter_mut().for_each(|model| model.now = now);
        true
    }

    fn calmly(&mut self, calls: impl IntoIterator<Item = Call>) -> Checked {
        self.round(&Vec::from_iter(calls.into_iter().map(|call| self.plan(0, call))), None).map(drop)
    }

    /// Makes the calls, and checks their answers and what they leave.
    fn round(&mut self, calls: &[Planned], victim: Option<usize>) -> Result<Vec<Answer>, Violation> {
        let (answers, has_died) = self.world.race(calls, victim);
        let lost = self.handlers.extract_if(.., |handler| has_died && victim == Some(handler.tab));
        let mut abandoned: Vec<_> = lost.map(|handler| handled(&handler.calls)).collect();
        let mut steps = Vec::new();
        for (Planned { tab, caller, mut call }, mut answer) in calls.iter().cloned().zip(answers.clone()) {
            if let Call::Check(ids) = &mut call {
                ids.extend(received_by(&caller, calls, &answers));
                abandoned.extend(matches!(answer, Answer::Refused(_)).then(|| ids.clone()));
            }
            if self.is_traced {
                println!("{:>6} tab {tab}: {call:?} → {answer:?}", self.models[0].now);
            }
            if answer != Answer::Done {
                abandoned.push(handled(std::slice::from_ref(&call)));
                if matches!(call, Call::Poll) {
                    answer = self.world.race(&[self.plan(OBSERVER, Call::Poll)], None).0.remove(0);
                }
            }
            let rivals = rivals_of(tab, calls, &answers);
            steps.push(Step { call, answer, in_transaction: caller.transaction.is_some(), rivals });
        }
        let abandoned = abandoned.into_iter().filter(|ids| !ids.is_empty()).map(Call::Abandon);
        steps.extend(abandoned.map(|call| Step {
            call,
            answer: Answer::Done,
            in_transaction: false,
            rivals: Vec::new(),
        }));
        let before = self.compare(&steps)?;
        self.check_progress(&before, &steps, victim.is_none())?;
        self.note_races(&before[0], &steps);
        // The audit is slow, and most damage lasts.
        if self.dice.chance.one_in(4) || self.models[0].messages.is_empty() {
            let store = self.world.store.clone();
            self.world.complete(async move { audit(&store).await })?;
        }
        Ok(answers)
    }

    /// Advances the models to those that explain the steps and the views. Returns the old ones.
    fn compare(&mut self, steps: &[Step]) -> Result<Vec<Model>, Violation> {
        let (broker, sample) = (self.world.caller(OBSERVER).broker, self.dice.chance.below(30));
        let client = Rc::clone(&self.world.client);
        let snapshot = self.world.complete(async move { Snapshot::read(&broker, &client.lists, sample).await });
        let snapshot = snapshot.map_err(|error| Violation { kind: Kind::Unsound, text: error.to_string() })?;
        let ids = snapshot.pending.iter().map(|(id, row)| (*id, Rc::clone(&row.message_id)));
        self.world.client.ids.borrow_mut().extend(ids);
        self.models.iter_mut().for_each(Model::settle);
        let (mut models, mut problems, mut cases) = (Vec::new(), BTreeSet::new(), Vec::new());
        for mut model in explain(&self.models, steps) {
            if let Err(problem) = snapshot.compare(&mut model, self.compares_after) {
                problems.insert(problem);
                continue;
            }
            cases.push(std::mem::take(&mut model.cases));
            models.push(model);
        }
        // A case counts only if every explanation has it.
        let Some(cases) = cases.into_iter().reduce(|one, other| &one & &other) else {
            let text = problems.into_iter().reduce(|one, other| format!("{one}\nor {other}"));
            let text = text.unwrap_or_else(|| "no order gives these answers".into());
            let steps: String = steps.iter().map(|step| format!("\n{:?} → {:?}", step.call, step.answer)).collect();
            return Err(self.violation(Kind::Unexplained, &(text + &steps)));
        };
        self.cases.extend(cases);
        if self.is_traced {
            println!("{:>6} pending: {:?}", "", models[0].ids(|_| true));
        }
        Ok(std::mem::replace(&mut self.models, distinct(models)))
    }

    /// Notes the cases that show in the answers. The model keeps nothing of a refused call.
    fn note_races(&mut self, before: &Model, steps: &[Step]) {
        let is_aimed_at = |id: &Id| {
            steps.iter().any(|step| match (&step.call, &step.answer) {
                (Call::CancelRunning(filter), Answer::Count(_)) => {
                    before.find(*id).is_some_and(|it| it.matches(filter))
                }
                _ => false,
            })
        };
        for Step { call, answer, .. } in steps {
            let ids = handled(std::slice::from_ref(call));
            let is_race = ids.iter().any(is_aimed_at);
            match (call, answer) {
                (Call::Check(_), Answer::Refused(_)) => _ = self.cases.insert(Case::LostByCheck),
                (Call::Commit(_), Answer::Done) => self.cases.extend(is_race.then_some(Case::CommitBeforeCancel)),
                (Call::Commit(_), Answer::Refused(ErrorCode::TransactionClosed)) => {
                    let is_any_left = ids.iter().any(|id| self.models[0].find(*id).is_some());
                    self.cases.extend(is_race.then_some(Case::CancelBeforeCommit));
                    self.cases.extend(is_any_left.then_some(Case::PartOfBatchCancelled));
                }
                _ => {}
            }
        }
    }

    /// A lone receive gets what is free, and those who wait for a message or an outcome are notified.
    fn check_progress(&self, before: &[Model], steps: &[Step], is_calm: bool) -> Checked {
        if let [Step { call: Call::Receive { queue, .. }, answer: Answer::Ids(ids), .. }] = steps
            && ids.is_empty()
            && before.iter().all(|model| !receivable(model, *queue).is_empty())
        {
            return Err(self.violation(Kind::Hangs, &format!("a receive from queue {queue} gets nothing")));
        }
        let notifications = self.world.notifications.take();
        let ([before], [after], true) = (before, &self.models[..], is_calm) else { return Ok(()) };
        for (queue, name) in QUEUES.map(Rc::from).iter().enumerate() {
            let is_blocked =
                |it: &Message| (it.is_orphan || !it.waits_for.is_empty()) && before.ahead_of(it).is_empty();
            let was_blocked = |id: &Id| before.find(*id).is_some_and(is_blocked);
            let is_released = receivable(after, queue).iter().any(was_blocked);
            let is_changed =
                after.outcomes.iter().any(|(id, it)| it.queue == queue && before.outcomes.get(id) != Some(it));
            if (is_released && !notifications.iter().any(|it| it.enqueued.contains(name)))
                || (is_changed && !notifications.iter().any(|it| it.queues.contains(name)))
            {
                return Err(self.violation(Kind::Hangs, &format!("no notification for queue {queue} after {steps:?}")));
            }
        }
        Ok(())
    }

    fn violation(&self, kind: Kind, text: &str) -> Violation {
        let Model { now, keep, is_off, messages, .. } = &self.models[0];
        let messages: String = messages.iter().map(|message| format!("\n{message:?}")).collect();
        Violation {
            kind,
            text: format!("{text}\nThe last good state, at {now}: keep {keep:?}, off {is_off:?}{messages}"),
        }
    }

    /// Retrying and handling must empty the queues. Only invalid messages need a cancel.
    fn drain(&mut self) -> Checked {
        while let Some(handler) = self.handlers.pop() {
            self.round(&[handler.commit()], None)?;
        }
        self.calmly([0, 1].map(|queue| Call::Switch { queue, is_on: true }))?;
        for _ in 0..1_000 {
            let model = &self.models[0];
            let has_failed = |it: &&Message| matches!(it.state(), PendingState::Failed | PendingState::Retrying);
            let is_next = |it: &&Message| it.is_free() && model.ahead_of(it).is_empty();
            let call = if model.messages.is_empty() {
                return Ok(());
            } else if let Some(message) = model.messages.iter().find(|it| it.is_invalid) {
                Call::Cancel(Filter { queue: message.lane.queue, id: Some(message.id), ..Filter::default() })
            } else if let Some(message) = model.messages.iter().find(has_failed) {
                Call::RetryNow(Filter { queue: message.lane.queue, ..Filter::default() })
            } else if let Some(message) = model.messages.iter().find(is_next) {
                Call::Receive { is_batch: false, queue: message.lane.queue, top: 10 }
            } else {
                self.pass(LONGEST_STEP);
                Call::Poll
            };
            self.calmly([call])?;
        }
        Err(self.violation(Kind::Hangs, "the messages are deadlocked"))
    }

    fn check_nothing_is_left(&mut self) -> Checked {
        let endless = (0..QUEUES.len()).filter(|queue| self.models.iter().any(|model| model.keep[*queue] > DAY));
        self.calmly(Vec::from_iter(endless.map(|queue| Call::KeepOutcomes(queue, DAY))))?;
        self.pass(2 * DAY);
        self.calmly([Call::Poll])?;
        let lasting = [StoreName::Journal, StoreName::Meta, StoreName::Definitions, StoreName::Queues];
        for name in StoreName::ALL.into_iter().filter(|name| !lasting.contains(name)) {
            let store = self.world.store.clone();
            let keys = self.world.complete(async move {
                transact::<_, Error>(&store, &[name], Mode::ReadOnly, async |tx| {
                    tx.get_keys(name, &Range::all(), None).await
                })
                .await
            });
            if !keys.as_ref().is_ok_and(Vec::is_empty) {
                return Err(self.violation(Kind::Late, &format!("records are left in {name:?}: {keys:?}")));
            }
        }
        Ok(())
    }
}

impl Handler {
    fn commit(self) -> Planned {
        Planned { tab: self.tab, caller: self.caller, call: Call::Commit(self.calls) }
    }

    fn check(&self) -> Planned {
        Planned { tab: self.tab, caller: self.caller.clone(), call: Call::Check(handled(&self.calls)) }
    }

    fn is_open(&self) -> bool {
        self.caller.transaction.as_ref().is_some_and(|transaction| transaction.is_open())
    }
}
