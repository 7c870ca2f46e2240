//! What each call does to the model, and the search for the orders that explain the answers of a round.

use std::collections::BTreeSet;

use pocket_broker::engine::PendingState;
use pocket_broker::engine::error::ErrorCode;

use super::calls::{Answer, Call, Enqueue, Filter, Id, Step, Verdict};
use super::model::{Caller, Case, EXPIRED, Fate, Message, Model, Place, REFUSED};

/// Every state that the steps can lead to, in any order in which each gets its answer.
pub(super) fn explain(before: &[Model], steps: &[Step]) -> Vec<Model> {
    // The index has a bit for each step that has been taken.
    let mut states = vec![Vec::new(); 1 << steps.len()];
    states[0] = before.to_vec();
    for taken in 0..states.len() - 1 {
        for model in distinct(std::mem::take(&mut states[taken])) {
            for (index, step) in steps.iter().enumerate().filter(|(index, _)| taken >> index & 1 == 0) {
                states[taken | 1 << index].extend(successors(&model, step));
            }
        }
    }
    distinct(states.pop().unwrap_or_default())
}

/// Keeps the first of equal states. A few seeds have too many to compare each with each.
pub(super) fn distinct(models: Vec<Model>) -> Vec<Model> {
    let mut seen = BTreeSet::new();
    let is_first: Vec<_> = models.iter().map(|model| seen.insert(model)).collect();
    models.into_iter().zip(is_first).filter_map(|(model, is_first)| is_first.then_some(model)).collect()
}

fn successors(model: &Model, step: &Step) -> Vec<Model> {
    let is_unknown = step.answer == Answer::Unknown;
    if step.answer == Answer::Failed {
        return vec![model.clone()];
    }
    let mut found = Vec::from_iter(is_unknown.then(|| model.clone()));
    let (mut choices, mut bits) = (0, 0);
    while choices < 1 << bits {
        let mut next = Model { choices, ..model.clone() };
        next.end_replaced();
        next.settle();
        let answer = next.apply(&step.call, step);
        next.end_replaced();
        next.settle();
        (choices, bits) = (choices + 1, next.choices_made.max(bits));
        next.reach(Case::UnansweredCommit, is_unknown);
        match answer.filter(|answer| is_unknown || *answer == step.answer) {
            Some(Answer::Refused(_)) => found.push(model.clone()),
            Some(_) => found.push(Model { choices: 0, choices_made: 0, ..next }),
            None => {}
        }
    }
    found
}

impl Model {
    /// Returns the right answer, or `None` if the call is impossible now. The broker chooses what a receive gets.
    fn apply(&mut self, call: &Call, step: &Step) -> Option<Answer> {
        let received = if let Answer::Ids(ids) = &step.answer { &ids[..] } else { &[] };
        let mut answer = Answer::Done;
        match call {
            Call::Enqueue(call) => {
                let ids = self.enqueue(call, if step.in_transaction { Caller::Transaction } else { Caller::Broker });
                answer = ids.map_or(Answer::Refused(ErrorCode::QueueFull), Answer::Ids);
            }
            Call::Relay(records) => answer = Answer::Ids(self.relay(records)),
            Call::Cancel(filter) => {
                let ids = self.removable(filter);
                self.cancel_running(&self.ids(|it| it.matches(filter) && !ids.contains(&it.id)));
                answer = self.cancel_counted(&ids);
            }
            Call::CancelRunning(filter) => {
                let ids = self.ids(|it| it.matches(filter));
                self.revoke(&ids);
                answer = self.cancel_counted(&ids);
            }
            Call::Discard(filter) => {
                let ids = self.unlocked_failed(filter, step);
                answer = self.cancel_counted(&ids);
            }
            Call::RetryNow(filter) => {
                let states = [PendingState::Failed, PendingState::Retrying];
                answer = self.retry(&self.ids(|it| it.matches(filter) && states.contains(&it.state())));
            }
            Call::Redrive(filter) => {
                let ids = self.unlocked_failed(filter, step);
                answer = self.retry(&ids);
            }
            Call::CancelDelayed(id) | Call::Reschedule(id, _)
                if self.find(*id).is_none_or(|message| message.state() != PendingState::Delayed) =>
            {
                return (!step.in_transaction).then_some(Answer::Count(0));
            }
            Call::CancelDelayed(id) => answer = self.cancel_counted(&[*id]),
            Call::Reschedule(id, due) => {
                let message = Message { place: Place::Delayed(*due), ..self.take(*id) };
                self.messages.push(message);
                answer = Answer::Count(1);
            }
            Call::End { lane, cleanup } => self.cancel(&self.ids(|it| *cleanup && it.lane == *lane && it.is_in_lane())),
            Call::Switch { queue, is_on } => self.is_off[*queue] = !is_on,
            Call::KeepOutcomes(queue, time) => {
                self.keep[*queue] = *time;
                self.outcomes.retain(|_, outcome| outcome.queue != *queue || *time > 0);
            }
            Call::Poll => self.poll(),
            // A receive behind a commit that fails gets nothing, and looks at nothing.
            Call::Receive { .. } if step.answer == Answer::Ids(Vec::new()) => answer = step.answer.clone(),
            Call::Receive { queue, .. } if self.is_off[*queue] => answer = Answer::Refused(ErrorCode::QueueDisabled),
            Call::Receive { .. } => answer = self.receive(received, step.in_transaction)?,
            Call::ReceiveFailed => {
                let ids = self.ids(|it| received.contains(&it.id) && it.is_in_error_queue());
                self.cancel(&ids);
                answer = Answer::Ids(ids);
            }
            Call::Check(ids) | Call::Handled(ids) if self.is_any_revoked(ids) => {
                answer = Answer::Refused(ErrorCode::TransactionClosed);
            }
            Call::Check(_) => {}
            Call::Handled(ids) => {
                self.stop(ids)?;
                ids.iter().for_each(|id| self.finish(*id, Some(*id)));
            }
            Call::Judged { items, .. } => answer = self.judge(items)?,
            Call::Commit(calls) if calls.len() > 1 && calls.iter().any(|call| self.leaves_unfailed(call)) => {
                answer = Answer::Refused(ErrorCode::InvalidArgument);
            }
            Call::Commit(calls) if self.ends_retried_lane(calls) => {
                answer = Answer::Refused(ErrorCode::InvalidArgument)
            }
            Call::Commit(calls) => {
                let running = self.ids(|it| it.place == Place::Running);
                for call in calls {
                    // It may use the dedupe id of a message that it has finished.
                    if let Call::Enqueue(Enqueue { dedupe: Some(id), lane, .. }) = call
                        && let Some(first) = self.dedupe.get(&(lane.queue, *id))
                        && running.contains(first)
                        && self.find(*first).is_none()
                    {
                        self.dedupe.remove(&(lane.queue, *id));
                    }
                    if let refused @ Answer::Refused(_) = self.apply(call, step)? {
                        return Some(refused);
                    }
                }
            }
            Call::Fail { is_batch: true, ids, verdict: verdict @ Verdict::RetryIn(_), .. } => {
                self.postpone(ids, *verdict)?
            }
            // The failure of a cancelled message counts against no other.
            Call::Fail { ids, .. } if self.is_any_revoked(&ids[..1]) => {
                self.stop(ids)?;
                self.cases.insert(Case::FailureAfterCancel);
            }
            Call::Fail { ids, verdict, .. } => self.stop(ids).map(|()| self.fail(ids[0], *verdict))?,
            Call::Abandon(ids) => {
                self.revoked.retain(|id, _| !ids.contains(id));
                for message in self.messages.iter_mut().filter(|it| ids.contains(&it.id) && it.place == Place::Running)
                {
                    (message.place, message.is_abandoned) = (Place::Queued, true);
                }
            }
        }
        self.settle();
        Some(answer)
    }

    /// A redrive or a discard leaves a message whose lock another tab has, even if that tab's call then fails.
    fn unlocked_failed(&mut self, filter: &Filter, step: &Step) -> Vec<Id> {
        let contested = self.ids(|it| step.rivals.iter().any(|rival| it.matches(rival)));
        let mut ids = self.ids(|it| it.matches(filter) && it.is_in_error_queue());
        ids.retain(|id| !(contested.contains(id) && self.choose()));
        // One on hold needs no lock. That includes an invalid staged message.
        ids.extend(self.ids(|it| it.matches(filter) && (it.place == Place::OnHold || it.is_invalid)));
        ids
    }

    fn cancel_counted(&mut self, ids: &[Id]) -> Answer {
        self.cancel(ids);
        Answer::Count(ids.len())
    }

    /// Returns the records that get receipts, which are all.
    fn relay(&mut self, records: &[Enqueue]) -> Vec<Id> {
        for record in records {
            if !record.is_invalid {
                self.enqueue(record, Caller::Relay);
                continue;
            }
            let is_held = record.lane.key.is_some();
            self.add(record, if is_held { Place::Queued } else { Place::Rejected });
            if let Some(message) = self.messages.last_mut().filter(|_| is_held) {
                (message.is_orphan, message.is_invalid, message.time_to_live) = (true, true, None);
            }
            self.reach(Case::InvalidHeld, is_held);
            self.record(record.ids[0], record.lane, Fate::Failed(REFUSED));
        }
        records.iter().flat_map(|record| record.ids.clone()).collect()
    }

    fn receive(&mut self, ids: &[Id], starts_handler: bool) -> Option<Answer> {
        for (index, id) in ids.iter().enumerate() {
            let message = self
                .find(*id)
                .filter(|message| message.is_free() && message.replaced.is_none() && !message.is_cancelled)?;
            self.ahead_of(message).iter().all(|ahead| ids[..index].contains(ahead)).then_some(())?;
        }
        for id in ids {
            let message = self.get_mut(*id);
            (message.place, message.was_started, message.is_abandoned) = (Place::Running, true, false);
            if !starts_handler {
                self.finish(*id, None);
            }
        }
        Some(Answer::Ids(ids.to_vec()))
    }

    /// Ends the handler of these messages, if it is running.
    pub(super) fn stop(&mut self, ids: &[Id]) -> Option<()> {
        for id in ids {
            if self.revoked.remove(id).is_some() {
                continue;
            }
            self.find(*id).filter(|message| message.place == Place::Running)?;
            self.get_mut(*id).place = Place::Queued;
        }
        Some(())
    }

    /// Of a batch across keys, the first message of each ordered lane waits, and each unordered one.
    fn postpone(&mut self, ids: &[Id], verdict: Verdict) -> Option<()> {
        let (mut lanes, mut waiting) = (Vec::new(), Vec::new());
        for id in ids {
            let lane = self.lane_of(*id)?;
            let is_behind = lane.is_ordered && lanes.contains(&lane);
            if !self.revoked.contains_key(id) && !is_behind {
                waiting.push(*id);
            }
            lanes.push(lane);
        }
        self.stop(ids)?;
        self.reach(Case::BatchPostponed, waiting.len() > 1);
        waiting.into_iter().for_each(|id| self.fail(id, verdict));
        Some(())
    }

    pub(super) fn fail(&mut self, id: Id, verdict: Verdict) {
        self.end_replaced();
        match verdict {
            _ if self.find(id).is_none() => {}
            Verdict::RetryAtOnce => {}
            Verdict::RetryIn(time) => self.get_mut(id).place = Place::Retrying(self.now + time),
            Verdict::Hold => {
                self.get_mut(id).place = Place::OnHold;
                self.get_mut(id).expires = None;
                let lane = self.get_mut(id).lane;
                self.record(id, lane, Fate::Failed(REFUSED));
            }
            Verdict::ErrorQueue => self.dead_letter(id, REFUSED),
        }
    }

    fn dead_letter(&mut self, id: Id, error: &'static str) {
        let message = Message { place: Place::ErrorQueue, expires: None, ..self.take(id) };
        self.record(id, message.lane, Fate::Failed(error));
        self.messages.push(message);
    }

    /// A held message returns before one that has expired behind it.
    fn keep_hold_ahead(&mut self, id: Id) {
        let behind = std::mem::take(&mut self.get_mut(id).behind);
        for held in self.ids(|other| behind.contains(&other.id) && other.place == Place::OnHold && !other.is_returned) {
            let message = Message { is_returned: true, ..self.take(held) };
            self.messages.push(message);
        }
    }

    fn retry(&mut self, ids: &[Id]) -> Answer {
        // The error queue comes first, while the others are still on hold.
        let mut ids = ids.to_vec();
        ids.retain(|id| self.find(*id).is_some_and(|message| !message.is_invalid));
        ids.sort_by_key(|id| self.find(*id).is_some_and(|message| message.place == Place::OnHold));
        for id in &ids {
            self.keep_hold_ahead(*id);
            self.outcomes.remove(id);
            let message = self.get_mut(*id);
            match message.place {
                Place::Rejected => self.arrive(*id),
                Place::ErrorQueue => {
                    let message = Message { place: Place::Queued, is_returned: true, ..self.take(*id) };
                    self.messages.push(message);
                }
                _ => (message.place, message.is_orphan) = (Place::Queued, false),
            }
        }
        Answer::Count(ids.len())
    }

    fn poll(&mut self) {
        let now = self.now;
        for id in self.ids(|message| message.expires.is_some_and(|at| at <= now)) {
            let was_released = self.get_mut(id).released_at.is_some();
            self.reach(Case::ExpiredAfterRelease, was_released);
            self.get_mut(id).behind = self.find(id).map(|message| self.ahead_of(message)).unwrap_or_default();
            self.dead_letter(id, EXPIRED);
        }
        let mut due = Vec::new();
        for message in &mut self.messages {
            match message.place {
                Place::Retrying(at) if at <= now => message.place = Place::Queued,
                Place::Delayed(at) if at <= now => due.push((at, message.id)),
                _ => {}
            }
        }
        due.sort_by_key(|(at, _)| *at);
        for (at, id) in due {
            self.arrive(id);
            let message = self.get_mut(id);
            if message.is_free() {
                message.expires =
                    message.time_to_live.take().map(|time| at.max(message.released_at.unwrap_or(0)) + time);
            }
        }
    }
}
