//! Delayed messages, in the model: a list by time, and by the order of storing among those of one time.

use std::collections::BTreeSet;

use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::{Delay, DelayedMessage, PendingState};

use crate::conformance::random::due::Relative;
use crate::conformance::random::lane::{FailedAt, LaneKey};
use crate::conformance::random::model::{End, PLACES, Row, World};
use crate::journal::Event;
use crate::lanes::Enqueue;
use crate::look::pending::Entry;
use crate::model::{Model, Names};
use crate::origin::Kind;
use crate::pending::{Which, ready_at};

/// The first wait of a message whose queue is missing or whose sender's queue is off, and the longest.
const WAIT: f64 = 1_000.0;
const LONGEST: f64 = 60_000.0;

/// A message that waits.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Delayed {
    to: To,
    kind: &'static str,
    pub(crate) body: String,
    /// When it is to be delivered, and when that is tried next.
    time: f64,
    at: f64,
    stamp: u64,
    waits: u32,
    relative: Option<Relative>,
    /// It is in a store of the application's own, or on its way there.
    is_elsewhere: bool,
}

/// Where it goes.
#[derive(Clone, Debug, PartialEq)]
enum To {
    /// The end that it is sent by.
    End(End),
    Lane(usize, LaneKey, u32),
}

fn due(delay: Delay, now: f64) -> f64 {
    match delay {
        Delay::After(ms) => (now + ms).ceil(),
        Delay::At(at) => at.ceil(),
    }
}

/// Whether the message is not delayed at all.
fn is_over(delay: Delay, now: f64) -> bool {
    delay == Delay::After(0.0) || matches!(delay, Delay::At(at) if at <= now)
}

impl Model {
    /// SEND with a delay. `is_late`: in the commit of a transaction.
    pub(crate) fn send_later(
        &mut self,
        names: &Names,
        ends: &[End],
        (kind, bodies): (&'static str, &[String]),
        (delay, now): (Delay, f64),
        is_late: bool,
    ) -> Result<(), ErrorCode> {
        let shares: Vec<&[String]> = if ends.len() > 1 { bodies.chunks(1).collect() } else { vec![bodies] };
        let ends: Vec<End> = ends.iter().map(|end| self.resolve(names, end)).collect();
        let at = due(delay, now);
        for (end, share) in ends.iter().zip(&shares) {
            if self.is_lane(end) {
                return Err(ErrorCode::InvalidState);
            }
            self.world.clone().send(end, kind, share, is_late)?;
            self.check_lifetime(end, at)?;
        }
        for (end, share) in ends.into_iter().zip(shares) {
            if is_over(delay, now) {
                self.world.send(&end, kind, share, is_late)?;
                continue;
            }
            share.iter().for_each(|body| self.delay(To::End(end.clone()), kind, body, delay, now));
        }
        Ok(())
    }

    /// `enqueue` with a delay.
    pub(crate) fn enqueue_later(&mut self, enqueue: &Enqueue, delay: Delay, now: f64) -> Result<(), ErrorCode> {
        if is_over(delay, now) {
            return self.enqueue(enqueue, now).map(drop);
        }
        if !self.admit(enqueue, now, Some(due(delay, now)))? {
            return Ok(());
        }
        for (key, body) in enqueue.shares_later() {
            self.delay(To::Lane(enqueue.queue, key, enqueue.priority), "DEFAULT", body, delay, now);
        }
        Ok(())
    }

    fn delay(&mut self, to: To, kind: &'static str, body: &str, delay: Delay, now: f64) {
        let at = due(delay, now);
        let relative = (matches!(delay, Delay::After(_)) && !self.is_elsewhere).then(|| Relative::new(at, now));
        let stamp = self.world.stamp();
        let is_elsewhere = self.is_elsewhere;
        self.keep(Delayed { to, kind, body: body.to_owned(), time: at, at, stamp, waits: 0, relative, is_elsewhere });
    }

    pub(crate) fn timer(
        &mut self,
        end: &End,
        name: &'static str,
        at: Option<f64>,
        body: &str,
        now: f64,
    ) -> Result<(), ErrorCode> {
        self.world.timer(end, name, at, body)?;
        if self.world.remove_fired(end, name) {
            self.failures.remove(end);
        }
        let timers = self.world.sides.get_mut(end).into_iter().flat_map(|side| &mut side.timers);
        timers.filter(|timer| timer.name == name).for_each(|timer| timer.relative = Some(Relative::new(timer.at, now)));
        Ok(())
    }

    /// The clock was set back: delays and timers that end further ahead than they are long start over.
    pub(crate) fn shorten_waits(&mut self, now: f64) {
        let shortened = |at: f64, relative: Option<Relative>| {
            Some((now + relative?.length).ceil()).filter(|due| at >= now && at > due + 1_000.0)
        };
        for mut delayed in std::mem::take(&mut self.delayed) {
            if let Some(at) = shortened(delayed.at, delayed.relative) {
                (delayed.at, delayed.time, delayed.stamp) = (at, at, self.world.stamp());
            }
            self.keep(delayed);
        }
        let mut timers: Vec<_> = self.world.sides.values_mut().flat_map(|side| &mut side.timers).collect();
        timers.sort_by(|a, b| a.at.total_cmp(&b.at).then(a.stamp.cmp(&b.stamp)));
        for timer in timers {
            if let Some(at) = shortened(timer.at, timer.relative) {
                self.world.stamps += 1;
                (timer.at, timer.stamp) = (at, self.world.stamps);
            }
        }
    }

    fn keep(&mut self, delayed: Delayed) {
        self.delayed.push(delayed);
        self.delayed.sort_by(|a, b| (a.at, a.stamp).partial_cmp(&(b.at, b.stamp)).expect("numbers"));
    }

    fn check_lifetime(&self, end: &End, at: f64) -> Result<(), ErrorCode> {
        let is_beyond = self.world.lifetimes.get(&end.0).is_some_and(|lifetime| at > lifetime.at);
        if is_beyond { Err(ErrorCode::TimerBeyondLifetime) } else { Ok(()) }
    }

    /// Gives whether it was there. Its id of `enqueue` is free again.
    pub(crate) fn cancel(&mut self, body: &str) -> bool {
        let is_there = self.remove(body);
        if is_there {
            self.free_id(body);
            self.cancelled.extend(self.is_elsewhere.then(|| body.to_owned()));
        }
        is_there
    }

    fn remove(&mut self, body: &str) -> bool {
        let before = self.delayed.len();
        self.delayed.retain(|delayed| delayed.body != body);
        self.delayed.len() < before
    }

    /// Gives whether it was there.
    pub(crate) fn reschedule(&mut self, body: &str, to: f64, now: f64) -> Result<bool, ErrorCode> {
        let Some(known) = self.delayed.iter().find(|delayed| delayed.body == body).cloned() else { return Ok(false) };
        let at = to.ceil();
        if let To::End(end) = &known.to {
            self.check_lifetime(end, at)?;
        }
        self.remove(body);
        // Its time to live counts from the new time.
        self.expiries.entry(body.to_owned()).and_modify(|expiry| expiry.ready = ready_at(at, now));
        let stamp = self.world.stamp();
        self.keep(Delayed { at, stamp, time: at, waits: 0, relative: None, ..known });
        Ok(true)
    }

    /// An end takes what it has under way along. Gives how many messages that were.
    pub(crate) fn forget_delayed(&mut self, end: &End) -> u64 {
        let is_own = |delayed: &mut Delayed| matches!(&delayed.to, To::End(sender) if sender == end);
        let own: Vec<_> = self.delayed.extract_if(.., is_own).collect();
        let elsewhere = own.iter().filter(|delayed| delayed.is_elsewhere);
        self.dropped_elsewhere.extend(elsewhere.map(|delayed| delayed.body.clone()));
        own.len() as u64
    }

    /// What a commit delivers: the first ones of the built-in store together, each one of another store by itself.
    pub(crate) fn deliver_some(&mut self, names: &Names, event: &Event, number: usize) -> Result<(), Kind> {
        let built_in = usize::from(event.delivers > 0);
        let Some(number) = number.checked_sub(built_in) else {
            return if self.deliver(event.delivers, event.now) { Ok(()) } else { Err(Kind::Early) };
        };
        let (id, is_again) = &event.dispatches[number];
        let body = names.ids.get(id);
        let found = self.delayed.iter().position(|delayed| delayed.is_elsewhere && Some(&delayed.body) == body);
        match found {
            _ if *is_again => Err(Kind::Twice),
            None if body.is_some_and(|body| self.dropped_elsewhere.remove(body)) => Ok(()),
            None => Err(Kind::Unexplained),
            Some(found) if self.delayed[found].at > event.now => Err(Kind::Early),
            Some(found) => {
                // It comes after what its commit has done before.
                self.sweep(names);
                let going = self.delayed.remove(found);
                self.deliver_run(&[going], event.now);
                Ok(())
            }
        }
    }

    /// The store does not take it. Gives whether it was there.
    pub(crate) fn refuse_for_good(&mut self, names: &Names, id: &str) -> bool {
        let body = names.ids.get(id);
        let found = self.delayed.iter().position(|delayed| delayed.is_elsewhere && Some(&delayed.body) == body);
        let Some(found) = found else { return false };
        let refused = self.delayed.remove(found);
        self.refuse(&refused);
        true
    }

    /// So many go, the first ones. False: they are not due.
    fn deliver(&mut self, count: usize, now: f64) -> bool {
        let is_due = |delayed: &&Delayed| !delayed.is_elsewhere && delayed.at <= now;
        if self.delayed.iter().filter(is_due).count() < count {
            return false;
        }
        let (mut going, mut left) = (Vec::new(), Vec::new());
        for delayed in std::mem::take(&mut self.delayed) {
            let goes = !delayed.is_elsewhere && going.len() < count;
            if goes { going.push(delayed) } else { left.push(delayed) }
        }
        self.delayed = left;
        going.retain(|delayed| {
            let Some(at) = delayed.relative.and_then(|relative| relative.restored(delayed.at, now)) else {
                return true;
            };
            let (stamp, relative) = (self.world.stamp(), Some(Relative::new(at, now)));
            self.keep(Delayed { at, time: at, stamp, relative, ..delayed.clone() });
            false
        });
        let mut timers = Vec::new();
        for (end, side) in &self.world.sides {
            timers.extend(side.timers.iter().map(|timer| (timer.at, timer.stamp, end.clone())));
        }
        timers.sort_by(|one, other| one.0.total_cmp(&other.0).then(one.1.cmp(&other.1)));
        let earlier = |delayed: &Delayed| timers.partition_point(|(at, ..)| *at < delayed.at);
        for run in going.chunk_by(|one, other| one.to == other.to && earlier(one) == earlier(other)) {
            for (_, stamp, end) in &timers[..earlier(&run[0])] {
                self.world.fire(end, *stamp, now);
            }
            self.deliver_run(run, now);
        }
        true
    }

    /// Those that follow each other to one place go together.
    fn deliver_run(&mut self, run: &[Delayed], now: f64) {
        let Some(first) = run.first() else { return };
        match &first.to {
            To::Lane(queue, key, priority) if self.is_there(*queue) => {
                let end = self.open_lane(*queue, key, *priority);
                for delayed in run {
                    let number = self.world.sides[&end].next_expected;
                    self.world.arrive(&end, vec![Row::new(delayed.kind, number, &delayed.body)]);
                }
            }
            To::Lane(..) => {
                for delayed in run {
                    let is_retried = !delayed.is_elsewhere && u64::from(delayed.waits) < self.dispatch_retries;
                    if is_retried { self.postpone(delayed, now) } else { self.refuse(delayed) }
                }
            }
            To::End(end) => {
                let mut world = self.world.clone();
                match send_run(&mut world, end, run) {
                    Ok(()) => self.world = world,
                    // The copies that the queue retains could not be kept.
                    Err(ErrorCode::QueueDisabled) => run.iter().for_each(|delayed| self.postpone(delayed, now)),
                    Err(_) => run.iter().for_each(|delayed| self.refuse(delayed)),
                }
            }
        }
    }

    fn postpone(&mut self, delayed: &Delayed, now: f64) {
        let wait = (WAIT * f64::from(1_u32 << delayed.waits.min(6))).min(LONGEST);
        let (at, stamp) = ((now + wait).ceil(), self.world.stamp());
        // Its delay is over, so nothing of it starts again if the clock is set back.
        let relative = delayed.relative.map(|_| Relative::new(at, at));
        self.keep(Delayed { at, stamp, relative, waits: delayed.waits + 1, is_elsewhere: false, ..delayed.clone() });
    }

    /// It can't go where it was to go.
    fn refuse(&mut self, delayed: &Delayed) {
        let (queue, end, lane) = match &delayed.to {
            To::End(end) => (0, Some(end.clone()), None),
            To::Lane(queue, key, priority) => (*queue, None, Some((key.clone(), *priority))),
        };
        // Only a missing queue postpones an enqueued message, so its waits are its failures.
        let attempts = 1 + if lane.is_some() { u64::from(delayed.waits) } else { 0 };
        let failed =
            FailedAt { queue, end, lane, number: 0, behind: Vec::new(), was_delayed: true, attempts, error: None };
        self.put_failed(failed, delayed.kind, &delayed.body);
    }

    /// The bodies of the delayed `enqueue`s that a filter selects.
    pub(crate) fn delayed_of(&self, which: &Which) -> Vec<String> {
        let entries = self.pending_delayed(which.queue).into_iter();
        entries.filter(|entry| which.has(entry.key, entry.body)).map(|entry| entry.body.to_owned()).collect()
    }

    // ── what can be seen ──

    /// The delayed `enqueue`s for a queue.
    pub(crate) fn pending_delayed(&self, queue: usize) -> Vec<Entry<'_>> {
        let entries = self.delayed.iter().filter_map(|delayed| match &delayed.to {
            To::Lane(to, key, _) if *to == queue => Some(Entry {
                key: key.text(),
                body: &delayed.body,
                state: PendingState::Delayed,
                attempts: 0,
                error: None,
                due_at: Some(delayed.time),
            }),
            _ => None,
        });
        entries.collect()
    }

    /// All that waits, in its order; by its body where a store of the application's own has a word in it. `put_off`: nobody else knows when these are due.
    pub(crate) fn show_delayed(&self, names: &Names, put_off: &BTreeSet<String>) -> Vec<String> {
        let show = |delayed: &Delayed| {
            let (to, key, priority) = match &delayed.to {
                To::End(end) => (&*names.handles[end], None, None),
                To::Lane(queue, key, priority) => (PLACES[*queue], key.text(), Some(*priority)),
            };
            let (time, waits) = if put_off.contains(&delayed.body) { (0.0, 0) } else { (delayed.time, delayed.waits) };
            show((to, key, priority), delayed.kind, (&delayed.body, time, waits.into()))
        };
        let mut shown: Vec<String> = self.delayed.iter().map(show).collect();
        if self.is_elsewhere {
            shown.sort();
        }
        shown
    }
}

/// All at once, though they may be of several types.
fn send_run(world: &mut World, end: &End, run: &[Delayed]) -> Result<(), ErrorCode> {
    for (number, share) in run.chunk_by(|one, other| one.kind == other.kind).enumerate() {
        let (kind, bodies) = (share[0].kind, share.iter().map(|delayed| delayed.body.clone()));
        let bodies: Vec<String> = bodies.collect();
        let has_failed = world.sides.get(end).is_some_and(|side| side.state == "ER");
        if number == 0 || !has_failed {
            world.send(end, kind, &bodies, false)?;
            continue;
        }
        // The first ones have found nobody. The others are sent all the same, and the Error is there already.
        let number = world.side(end)?.queue;
        let queue = world.queues[number];
        let side = world.side(end)?;
        for body in bodies.iter().filter(|_| queue.retention) {
            side.rows.push(Row { status: 3, ..Row::new(kind, side.next_send, body) });
            side.next_send += 1;
        }
        side.next_send += if queue.retention { 0 } else { bodies.len() as u64 };
    }
    Ok(())
}

fn show(to: (&str, Option<&str>, Option<u32>), kind: &str, (body, time, waits): (&str, f64, u64)) -> String {
    format!("{kind} {body} for {to:?} at {time}, tried {waits} times")
}

/// The same, as the broker says.
pub(crate) fn seen(messages: &[DelayedMessage], put_off: &BTreeSet<String>) -> Vec<String> {
    let seen = |message: &DelayedMessage| {
        let body = message.body.value.value().text().unwrap_or_default();
        let property = |name: &str| message.property(name).map(|value| &**value);
        let priority = property("priority").and_then(|priority| priority.parse().ok());
        let to = (&*message.destination, property("key"), priority);
        let (time, waits) = if put_off.contains(&body) { (0.0, 0) } else { (message.time, message.number_of_retries) };
        show(to, property("messageType").unwrap_or_default(), (&body, time, waits))
    };
    messages.iter().map(seen).collect()
}
