//! The check: is there an order of the calls that the journal allows, by which the model answers what was answered and comes to what is there?
//!
//! The journal says which tab committed when, and who was told by that commit. So most calls have one place only; those whose outcome nobody
//! knows may have one or none, and what is there decides.

use pocket_broker::engine::error::ErrorCode;

use crate::calls::{Answer, Call, Later, Pending};
use crate::history::{Outcome, Record};
use crate::journal::Event;
use crate::look::Look;
use crate::model::{Model, Names};
use crate::origin::Kind;
use crate::running::Running;

mod expiry;
mod guesses;

use guesses::with_busy;

/// After so many steps the search is given up.
const STEPS: usize = 20_000;
/// So many models that fit are kept: they differ in what can't be seen.
const KEPT: usize = 3;

pub(crate) struct Search<'a> {
    pub(crate) names: &'a Names,
    /// The number of the first event.
    pub(crate) first: usize,
    pub(crate) events: &'a [Event],
    /// What is running during each event, and after the last.
    running: &'a [Running],
    pub(crate) records: &'a [Record],
    pub(crate) look: &'a Look,
    /// Failures in a row are looked at, too.
    counts_failures: bool,
    /// The paths that have reached each event. Different orders often lead to the same one.
    reached: Vec<Vec<Path>>,
    pub(crate) steps: usize,
    pub(crate) found: Vec<Model>,
    /// How far the best attempt came, and why it went no further.
    pub(crate) furthest: (usize, Kind, String),
}

#[derive(Clone, PartialEq)]
struct Path {
    model: Model,
    placed: Vec<bool>,
    /// How much of what is delayed and goes in this commit has gone.
    delivered: usize,
    /// Of how many that are withdrawn it is known whether the store has refused them.
    refused: usize,
    /// How many of the messages that expire in this commit have expired.
    expired: usize,
}

impl<'a> Search<'a> {
    pub(crate) fn new(
        names: &'a Names,
        (first, events, running): (usize, &'a [Event], &'a [Running]),
        records: &'a [Record],
        look: &'a Look,
        counts_failures: bool,
    ) -> Self {
        Self {
            names,
            first,
            events,
            running,
            records,
            look,
            counts_failures,
            reached: vec![Vec::new(); events.len() + 1],
            steps: 0,
            found: Vec::new(),
            furthest: (0, Kind::Unexplained, String::new()),
        }
    }

    /// Looks for orders that begin with a model.
    pub(crate) fn run(&mut self, model: &Model) {
        let placed = self.records.iter().map(|record| matches!(record.outcome, Some(Outcome::Nothing))).collect();
        self.go(0, Path { model: model.clone(), placed, delivered: 0, refused: 0, expired: 0 });
    }

    fn is_enough(&self) -> bool {
        // No look sees the body of a timer, or what a group knows.
        let is_unseen = |record: &Record| {
            matches!(record.outcome, Some(Outcome::Unknown))
                || matches!(record.call, Call::Timer(..) | Call::SetState(..))
        };
        // Nor does it see the sequence number that an expired message had.
        let is_certain =
            !self.records.iter().any(is_unseen) && self.events.iter().all(|event| event.expires.is_empty());
        self.steps > STEPS || self.found.len() >= if is_certain { 1 } else { KEPT }
    }

    fn go(&mut self, index: usize, mut path: Path) {
        self.steps += 1;
        if self.is_enough() {
            return;
        }
        self.place_idle(index, &mut path);
        let number = self.first + index;
        let late = self.records.iter().zip(&path.placed).find(|(record, is_placed)| {
            !**is_placed && !matches!(record.outcome, Some(Outcome::Unknown)) && record.over < number.max(record.issued)
        });
        let events = self.events;
        let Some(event) = events.get(index) else { return self.end(index, path) };
        if let Some((record, _)) = late {
            let says = record.call.apply(&mut path.model.clone(), self.names, None, (record.at, event.now));
            return self.stuck(index, || format!("{record:?} has no place, the model says {says:?}"));
        }
        if !event.wrote && !self.is_asked(index, &path) {
            path.model.sweep(self.names);
            return self.go(index + 1, path);
        }
        // What the store has not refused changes nothing here. Trying it both before and after a delivery would double
        // the search at each such commit.
        while event.wrote && event.withdraws.get(path.refused).is_some_and(|id| !self.names.refused.contains(id)) {
            path.refused += 1;
        }
        let delivers = event.wrote && path.delivered < event.deliveries();
        if delivers {
            self.deliver(index, &path);
        }
        if let Some(id) = event.withdraws.get(path.refused).filter(|_| event.wrote) {
            // By whoever cancels it, or because the store does not take it.
            let mut refused = Path { refused: path.refused + 1, ..path.clone() };
            if refused.model.refuse_for_good(self.names, id) {
                self.go(index, refused);
            }
            path.refused += 1;
            return self.go(index, path);
        }
        if event.wrote {
            self.end_replaced(index, &path);
        }
        let expires = event.wrote && path.expired < event.expires.len();
        if expires {
            self.expire(index, &path);
        }
        // A poll dispatches from the built-in store first. A custom store has steps of its own, before or after it.
        if event.fires && !(delivers && path.delivered == 0 && event.delivers > 0) && path.model.has_due(event.now) {
            let mut fired = path.clone();
            fired.model.world.poll(event.now);
            fired.model.forget_empty_groups(self.names);
            self.go(index, fired);
        }
        let shortens = event.wrote && event.shortens && self.shorten_waits(index, &path);
        let (must, may): (Vec<usize>, Vec<usize>) =
            self.eligible(index, &path).into_iter().partition(|record| self.is_last_place(index, *record));
        for record in &must {
            self.try_place(index, *record, &path);
        }
        for record in &may {
            self.try_place(index, *record, &path);
        }
        if must.is_empty() {
            if delivers || expires || shortens {
                return;
            }
            path.model.sweep(self.names);
            (path.delivered, path.refused, path.expired) = (0, 0, 0);
            if !self.reached[index + 1].contains(&path) {
                self.reached[index + 1].push(path.clone());
                self.go(index + 1, path);
            }
        } else {
            self.stuck(index, || {
                format!("must be placed: {:?}", must.iter().map(|number| &self.records[*number]).collect::<Vec<_>>())
            });
        }
    }

    /// Goes on after the commit has removed replaced messages whose attempt may be over.
    fn end_replaced(&mut self, index: usize, path: &Path) {
        for end in path.model.world.sides.keys() {
            let rows = path.model.replaced_in(end);
            if !rows.is_empty() && !rows.iter().any(|row| self.running[index].certain.contains(&row.body)) {
                let mut after = path.clone();
                after.model.end_replaced(end);
                self.go(index, after);
            }
        }
    }

    /// Goes on after the commit has shortened the waits. False: none is too long.
    fn shorten_waits(&mut self, index: usize, path: &Path) -> bool {
        let mut after = path.clone();
        after.model.shorten_waits(self.events[index].now);
        let has_changed = after != *path;
        if has_changed {
            self.go(index, after);
        }
        has_changed
    }

    /// Goes on after the commit's next delivery.
    fn deliver(&mut self, index: usize, path: &Path) {
        let event = &self.events[index];
        for model in self.before_step(&path.model) {
            let mut delivered = Path { model, delivered: path.delivered + 1, ..path.clone() };
            match delivered.model.deliver_some(self.names, event, path.delivered) {
                Ok(()) => {
                    delivered.model.forget_empty_groups(self.names);
                    self.go(index, delivered);
                }
                Err(kind) => {
                    self.stuck_by(kind, index, || format!("{event:?}, and the model has {:?}", path.model.delayed))
                }
            }
        }
    }

    /// What shares a commit may find a lane that the steps before it have left empty, or a new one.
    fn before_step(&self, model: &Model) -> Vec<Model> {
        let mut before = vec![model.clone()];
        if !model.empty_lanes(self.names).is_empty() {
            before.push(model.clone());
            before[1].sweep(self.names);
        }
        before
    }

    /// Whether somebody's answer came with a commit that wrote nothing.
    fn is_asked(&self, index: usize, path: &Path) -> bool {
        !self.eligible(index, path).is_empty()
    }

    /// Which calls may have happened in a commit.
    fn eligible(&self, index: usize, path: &Path) -> Vec<usize> {
        (0..self.records.len()).filter(|record| !path.placed[*record] && self.fits(index, *record)).collect()
    }

    fn fits(&self, index: usize, record: usize) -> bool {
        let (record, event, number) = (&self.records[record], &self.events[index], self.first + index);
        // That nothing waits any more is perhaps what a store of the application's own has said, in no commit: between any two of them.
        let is_said_by_a_store = matches!(record.call, Call::Later(Later::Reschedule(..)))
            && matches!(record.outcome, Some(Outcome::Answer(Answer::Was(false))));
        let is_told = || record.tab == event.tab && event.told.as_ref().is_none_or(|told| told.contains(&record.task));
        (record.issued..record.over).contains(&number)
            && (is_said_by_a_store || is_told())
            && !matches!(record.outcome, Some(Outcome::Refused(_)))
    }

    /// Whether a call has its answer, and no later commit can have given it.
    fn is_last_place(&self, index: usize, record: usize) -> bool {
        matches!(self.records[record].outcome, Some(Outcome::Answer(_)))
            && !(index + 1..self.events.len()).any(|later| self.fits(later, record))
    }

    fn try_place(&mut self, index: usize, record: usize, path: &Path) {
        let (known, now) = (&self.records[record], self.events[index].now);
        let answer = match &known.outcome {
            Some(Outcome::Answer(answer)) => Some(answer),
            _ => None,
        };
        let mut placed = path.placed.clone();
        placed[record] = true;
        let mut before = self.before_step(&path.model);
        if matches!(known.call, Call::Unbury(_) | Call::Pending(Pending::RetryNow(_))) {
            before.extend(self.expired_unseen(index, &path.model));
        }
        let guesses: Vec<_> =
            before.iter().flat_map(|model| self.alternatives(index, &known.call, answer, model)).collect();
        if guesses.is_empty() {
            self.stuck(index, || format!("{known:?}, and the model has nothing that it could be about"));
        }
        for (mut model, guess) in guesses {
            let outcome = known.call.apply(&mut model, self.names, answer.or(guess.as_ref()), (known.at, now));
            model.busy.clear();
            match outcome {
                Ok(Ok(())) => {
                    self.go(index, Path { model, placed: placed.clone(), ..path.clone() });
                }
                outcome => {
                    let is_late = answer.is_some() && matches!(outcome, Ok(Err(ErrorCode::TransactionClosed)));
                    let kind = if is_late { Kind::NotFenced } else { Kind::Unexplained };
                    self.stuck_by(kind, index, || format!("{known:?}, and the model says {outcome:?}"));
                }
            }
        }
    }

    /// What was refused changes nothing, nor does a commit of nothing new: they are placed at the first chance.
    fn place_idle(&self, index: usize, path: &mut Path) {
        let number = self.first + index;
        for (record, known) in self.records.iter().enumerate() {
            if path.placed[record] || !(known.issued..=known.over).contains(&number) {
                continue;
            }
            let now = self.events.get(index).map_or(known.at, |event| event.now);
            let comes_to = |answer: Option<&Answer>, wanted: Result<(), ErrorCode>| {
                with_busy(&known.call, answer, &path.model, &self.running[index]).into_iter().any(|model| {
                    // It was answered between its start and the next commit, and an id may have been forgotten in between.
                    [now, known.at].into_iter().any(|now| {
                        let told = known.call.apply(&mut model.clone(), self.names, answer, (known.at, now));
                        told.is_ok_and(|told| told == wanted)
                    })
                })
            };
            path.placed[record] = match &known.outcome {
                Some(Outcome::Refused(code)) => {
                    comes_to(None, Err(*code)) || known.call.may_be_refused(&path.model, self.names, *code)
                }
                // A cancel that counts nothing may still have made an attempt the last one.
                Some(Outcome::Answer(Answer::Count(0)))
                    if matches!(&known.call, Call::Pending(Pending::Cancel(which))
                        if which.one.is_none() || !path.model.lanes_of(which).is_empty()) =>
                {
                    false
                }
                // With an id, a view may have answered it.
                Some(Outcome::Answer(answer @ Answer::Count(0))) if matches!(known.call, Call::Pending(_)) => {
                    comes_to(Some(answer), Ok(()))
                }
                Some(Outcome::Answer(answer)) => known.call.is_idle(&path.model, answer),
                _ => false,
            };
        }
    }

    fn end(&mut self, index: usize, path: Path) {
        let left = self
            .records
            .iter()
            .zip(&path.placed)
            .find(|(record, is_placed)| !**is_placed && !matches!(record.outcome, Some(Outcome::Unknown)));
        if let Some((record, _)) = left {
            return self.stuck(index, || format!("{record:?} has no place"));
        }
        let mut path = path;
        path.model.sweep(self.names);
        if let Some(body) = self.overdue(&path.model) {
            return self.stuck_by(Kind::Late, index + 2, || format!("{body} has expired, and a poll has left it"));
        }
        let expected = Look::expected(&path.model, self.names, self.look, self.counts_failures);
        if expected == *self.look {
            self.look.tell(self.names, &mut path.model);
            if !self.found.contains(&path.model) {
                self.found.push(path.model);
            }
        } else {
            self.stuck(index + 1, || self.look.differences(&expected));
        }
    }

    fn stuck(&mut self, index: usize, why: impl Fn() -> String) {
        self.stuck_by(Kind::Unexplained, index, why);
    }

    fn stuck_by(&mut self, kind: Kind, index: usize, why: impl Fn() -> String) {
        if self.furthest.2.is_empty() || index > self.furthest.0 {
            self.furthest = (index, kind, why());
        }
    }
}
