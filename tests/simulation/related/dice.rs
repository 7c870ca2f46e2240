//! Random calls. There are few keys, so that they meet.

use pocket_broker::engine::PendingState::{Delayed, Failed, Ready, Retrying};

use super::calls::{Call, Enqueue, FOR_EVER, Filter, Id, LIMITED, Lane, Name, Seconds, Verdict};
use super::model::{Message, Model};
use crate::conformance::support::chance::Chance;

/// The most time that passes at once. A time to live is longer, so no message expires in the poll that dispatches it.
pub(super) const LONGEST_STEP: Seconds = 90;

pub(super) struct Dice {
    pub(super) chance: Chance,
    names: Vec<Name>,
    last_id: Id,
    /// One in so many messages is delayed, and one in so many replaces others. Each seed has its own odds.
    odds: [usize; 2],
}

impl Dice {
    pub(super) fn new(seed: u64) -> Self {
        let mut chance = Chance::new(seed);
        let mut names = vec![(0, 'a'), (0, 'b'), (LIMITED, 'c'), (1, 'a'), (1, 'b'), (LIMITED, 'a')];
        names.truncate(2 + chance.below(5));
        let odds = [2 + chance.below(5), 2 + chance.below(6)];
        Self { chance, names, last_id: 0, odds }
    }

    pub(super) fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.chance.below(from.len())].clone()
    }

    fn name(&mut self) -> Name {
        self.names[self.chance.below(self.names.len())]
    }

    /// A pending message, of this kind if there is one.
    fn message<'a>(&mut self, model: &'a Model, is_meant: impl Fn(&Message) -> bool) -> Option<&'a Message> {
        model.find(self.chance.pick(&model.ids(is_meant)).or_else(|| self.chance.pick(&model.ids(|_| true)))?)
    }

    pub(super) fn enqueue(&mut self, is_staged: bool) -> Enqueue {
        let (queue, key) = self.name();
        let key = (!self.chance.one_in(6)).then_some(key);
        let is_ordered = key.is_some() || self.chance.one_in(2);
        let count = if is_staged { 1 } else { self.pick(&[1, 1, 1, 1, 2, 3]) };
        self.last_id += count;
        Enqueue {
            ids: (self.last_id - count..self.last_id).collect(),
            lane: Lane { queue, key, priority: self.pick(&[5, 5, 5, 5, 7]), is_ordered },
            after: (0..self.pick(&[0, 0, 1, 1, 1, 2])).map(|_| self.name()).collect(),
            replace: key.is_some() && self.chance.one_in(self.odds[1]),
            delay: self.chance.one_in(self.odds[0]).then(|| self.pick(&[30, 60, 150])),
            time_to_live: self.chance.one_in(3).then(|| LONGEST_STEP + self.pick(&[10, 10, 100])),
            dedupe: (count == 1 && self.chance.one_in(8)).then(|| self.pick(&[0, 1])),
            is_invalid: is_staged && self.chance.one_in(10),
        }
    }

    /// Some records repeat the one before, because the broker may enqueue those together.
    fn batch(&mut self) -> Vec<Enqueue> {
        let mut records: Vec<Enqueue> = Vec::new();
        for _ in 0..2 + self.chance.below(5) {
            let record = self.enqueue(true);
            let like = records.last().filter(|_| self.chance.one_in(4)).unwrap_or(&record).clone();
            records.push(Enqueue { ids: record.ids, ..like });
        }
        records
    }

    fn filter(&mut self, model: &Model, is_meant: impl Fn(&Message) -> bool) -> Filter {
        let Some(message) = self.message(model, is_meant) else { return Filter::default() };
        Filter {
            queue: message.lane.queue,
            key: message.lane.key.filter(|_| self.chance.one_in(2)),
            id: self.chance.one_in(2).then_some(message.id),
            state: self.chance.one_in(3).then(|| self.pick(&[message.state(), Ready, Delayed, Retrying, Failed])),
        }
    }

    /// Aims at one of these messages, if any is pending.
    pub(super) fn cancel_running(&mut self, model: &Model, ids: &[Id]) -> Call {
        Call::CancelRunning(self.filter(model, |message| ids.contains(&message.id)))
    }

    pub(super) fn keep(&mut self, queue: usize) -> Call {
        Call::KeepOutcomes(queue, self.pick(&[0, 0, 20, 20, 200, FOR_EVER]))
    }

    pub(super) fn verdict(&mut self) -> Verdict {
        self.pick(&[
            Verdict::RetryAtOnce,
            Verdict::RetryIn(50),
            Verdict::Hold,
            Verdict::ErrorQueue,
            Verdict::ErrorQueue,
        ])
    }

    pub(super) fn receive(&mut self, model: &Model) -> Call {
        let queue = self.message(model, Message::is_free).map_or(0, |message| message.lane.queue);
        Call::Receive { is_batch: false, queue, top: self.pick(&[1, 1, 2, 10]) }
    }

    /// A call that a transaction can make too.
    pub(super) fn verb(&mut self, model: &Model) -> Call {
        let delayed = self.message(model, |message| message.state() == Delayed).map_or(0, |message| message.id);
        match self.chance.below(12) {
            0 => Call::CancelDelayed(delayed),
            1 => Call::Reschedule(delayed, model.now + self.pick(&[1, 30, 200])),
            2 => {
                let (queue, key) = self.name();
                let lane = Lane { queue, key: Some(key), priority: 5, is_ordered: true };
                Call::End { lane, cleanup: self.chance.one_in(2) }
            }
            _ => Call::Enqueue(self.enqueue(false)),
        }
    }

    /// A broker's call. The more is pending, the less is added.
    pub(super) fn call(&mut self, model: &Model) -> Call {
        if self.chance.below(24) >= model.messages.len().max(6) {
            return if self.chance.one_in(5) { Call::Relay(self.batch()) } else { self.verb(model) };
        }
        let queue = self.name().0;
        let failed = Filter { key: None, state: None, ..self.filter(model, Message::is_in_error_queue) };
        match (self.chance.below(20), model.is_off.iter().position(|is_off| *is_off)) {
            (0..=5, Some(queue)) => Call::Switch { queue, is_on: true },
            (0, None) => Call::Switch { queue, is_on: queue == LIMITED },
            (1..=9, _) => Call::RetryNow(self.filter(model, |message| message.state() == Failed)),
            (10..=11, _) => Call::Redrive(failed),
            (12, _) => Call::Discard(failed),
            (13, _) => self.keep(queue),
            _ => Call::Cancel(self.filter(model, |_| true)),
        }
    }
}
