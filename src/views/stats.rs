//! `stats`: what the database holds, from counters that the commits keep, and since when something waits.

use std::rc::Rc;

use num_traits::ToPrimitive;

use super::{View, Viewpoint};
use crate::base::{BreakerState, CollectVec, EndpointId, Instant, Result};
use crate::model::message::{self, count};
use crate::model::{
    Catalog, Class, Counters, Counts, FIRST_QUEUE, HeldEntry, OutgoingEntry, RUN_ROWS, ReadyEntry, Run, State, Tally,
};
use crate::rules::holds;
use crate::runtime::breakers::Operation;
use crate::runtime::driver::scope_with_due;
use crate::store::{Bound, Range, StoreName};
use crate::work::{Interrupt, VerbResult, Work, pass_over};

/// The most ready-index entries examined per priority. One is not enough, because an entry's order is only a lower bound.
const ENTRIES: u32 = 16;

/// What a broker has done, and what the database holds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct BrokerStats {
    /// Of this broker, since it was opened.
    pub counts: Counts,
    /// Of the database.
    pub gauges: Gauges,
    /// The state of this context's breakers for delayed delivery: storing, fetching and dispatching.
    pub breakers: [BreakerState; 3],
}

/// What the database holds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Gauges {
    /// Endpoints by state, in the order of [`State::ALL`].
    pub open_conversations: [u64; State::COUNT],
    /// Messages that wait for their transmission, or for a queue that is off.
    pub transmission_queued: u64,
    /// Messages in the delayed store.
    pub delayed: u64,
    /// Failed messages that have not been received from an error queue, over all error queues, and those that
    /// handlers have left on hold. In an error queue it counts their lanes, up to the queue's ready rows, and not the
    /// messages that the application itself has sent there.
    pub failed: u64,
    /// When the ready message that has waited longest was sent.
    pub oldest_ready: Option<Instant>,
    /// When the oldest message in the transmission queue was sent.
    pub oldest_transmission: Option<Instant>,
}

pub(crate) struct Stats;

impl View for Stats {
    type Output = BrokerStats;

    fn shows_empty_lanes(&self) -> bool {
        true
    }

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        let gauges = from.read(&scope_with_due(), async |driver| driver.look(gauges).await).await?;
        let breakers = Operation::ALL.map(|one| {
            let built_in = from.core.poller.breakers.of(one).state();
            from.core.delayed_backend.get().map_or(built_in, |backend| built_in.max(backend.breaker(one)))
        });
        Ok(BrokerStats { counts: from.tally.map(Tally::counts).unwrap_or_default(), gauges, breakers })
    }
}

/// [`Gauges::transmission_queued`] alone, which needs only the counters.
pub(crate) struct TransmissionQueued;

impl View for TransmissionQueued {
    type Output = u64;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.look(|work| {
            let mut queued = 0;
            for queue in read_queues(work)?.queues.values() {
                queued += work.queue(queue.number)?.total(|counters| counters.held + counters.outgoing);
            }
            Ok(queued)
        })
        .await
    }
}

/// Reads the records of all queues in one phase, and returns their catalogue.
pub(super) fn read_queues(work: &mut Work<'_>) -> VerbResult<Rc<Catalog>> {
    let catalog = Rc::clone(&work.catalog);
    work.need([], catalog.queues.values().map(|queue| queue.number))?;
    // The first queue's stamp shows whether the catalogue is stale and may lack a queue.
    work.queue(FIRST_QUEUE)?;
    Ok(catalog)
}

/// Uses the stored counters, and a few short reads per queue that has ready or held messages. It counts only the
/// keys of the holds.
fn gauges(work: &mut Work<'_>) -> VerbResult<Gauges> {
    let (numbers, catalog) = (work.numbers(), read_queues(work)?);
    let mut gauges = Gauges { delayed: numbers?.delayed, ..Gauges::default() };
    let (mut outgoing, mut has_unread) = (0, false);
    let (mut ready, mut outside) = (Oldest::default(), Oldest::default());
    for queue in catalog.queues.values() {
        let mut sum = Counters::default();
        for counters in work.queue(queue.number)?.services.values() {
            sum.add(counters);
        }
        for (all, some) in gauges.open_conversations.iter_mut().zip(sum.states) {
            *all += some;
        }
        gauges.transmission_queued += sum.held + sum.outgoing;
        outgoing += sum.outgoing;
        // A lane that was received may stay, retained.
        gauges.failed += sum.failed.min(sum.ready);
        if sum.ready > 0 {
            has_unread = true;
            ready.among(oldest_ready(work, queue.number))?;
        }
        if sum.held > 0 {
            outside.among(oldest_held(work, queue.number))?;
        }
    }
    if outgoing > 0 {
        outside.among(oldest_outgoing(work))?;
    }
    if has_unread || outgoing > 0 {
        gauges.failed += holds::total(work)?;
    }
    (gauges.oldest_ready, gauges.oldest_transmission) = (ready.time()?, outside.time()?);
    Ok(gauges)
}

/// The earliest of several times.
#[derive(Default)]
struct Oldest {
    time: Option<Instant>,
    is_missing: bool,
}

impl Oldest {
    /// Defers `NeedsRead`, so that the missing records are read together. Skips corrupt ones, which RECEIVE will meet.
    fn among(&mut self, time: VerbResult<Option<Instant>>) -> VerbResult<()> {
        match pass_over(time, &mut None) {
            Err(Interrupt::NeedsRead) => self.is_missing = true,
            time => self.add(time?.flatten()),
        }
        Ok(())
    }

    fn add(&mut self, time: Option<Instant>) {
        self.time = [self.time, time].into_iter().flatten().reduce(f64::min);
    }

    fn time(self) -> VerbResult<Option<Instant>> {
        if self.is_missing { Err(Interrupt::NeedsRead) } else { Ok(self.time) }
    }
}

/// When the oldest ready row was sent, over all priorities. An entry's order is a lower bound, so the search within a
/// priority ends once a row is no younger than the next entry.
fn oldest_ready(work: &mut Work<'_>, queue: u32) -> VerbResult<Option<Instant>> {
    let mut oldest = Oldest::default();
    let mut range = ReadyEntry::of_queue(queue);
    for _ in 1..=10 {
        let Some(priority) = first_priority(work, &range, &mut oldest)? else { break };
        range.lower = Bound::Including(ReadyEntry::after_priority(queue, priority));
    }
    oldest.time()
}

fn first_priority(work: &mut Work<'_>, range: &Range, oldest: &mut Oldest) -> VerbResult<Option<u32>> {
    let entries = work.read_range(StoreName::Turns, range.clone(), Some(ENTRIES), ReadyEntry::read)?;
    let Some(priority) = entries.first().map(|entry| entry.priority) else { return Ok(None) };
    let mut best = None;
    for entry in entries.iter().take_while(|entry| entry.priority == priority) {
        if best.is_some_and(|(order, _)| entry.order >= order) {
            break;
        }
        let first = pass_over(first_row(work, entry.side, false), &mut None)?.flatten();
        best = [best, first].into_iter().flatten().reduce(earlier);
    }
    oldest.add(best.map(|(_, time)| time));
    Ok(Some(priority))
}

/// Nothing enters a queue that is off, so its first held entry is exact.
fn oldest_held(work: &mut Work<'_>, queue: u32) -> VerbResult<Option<Instant>> {
    let entries = work.read_range(StoreName::Turns, HeldEntry::of_queue(queue), Some(1), HeldEntry::read)?;
    let Some(entry) = entries.first() else { return Ok(None) };
    Ok(first_row(work, entry.side, true)?.map(|(_, time)| time))
}

/// The first outgoing entry carries the time of the oldest message.
fn oldest_outgoing(work: &mut Work<'_>) -> VerbResult<Option<Instant>> {
    let entries = work.read_range(StoreName::Turns, OutgoingEntry::all(), Some(1), OutgoingEntry::read)?;
    Ok(entries.first().map(|entry| entry.time))
}

/// The order of a row, and when it was sent.
type Place = (u64, Instant);

fn earlier(one: Place, other: Place) -> Place {
    if other.0 < one.0 { other } else { one }
}

/// An endpoint's first ready row or, with `is_held`, its first row that waits for a queue that is off.
fn first_row(work: &mut Work<'_>, id: EndpointId, is_held: bool) -> VerbResult<Option<Place>> {
    let conversation = work.conversation(id.conversation)?;
    let Some(side) = conversation.as_ref().and_then(|conversation| conversation.side(id.role)) else { return Ok(None) };
    let number = if is_held { side.visible_end() } else { side.cursor };
    let end = if is_held { side.next_expected } else { side.visible_end() };
    let mut places: Vec<(Class, u64)> =
        side.system.iter().filter(|row| row.held == is_held).map(|row| (Class::System, row.number)).collect_vec();
    places.extend((number < end).then_some((Class::Received, number)));
    let mut first = None;
    for (class, number) in places {
        // The run of a number is the first whose last number is not below it.
        let range = message::keys_between(id, class, number, number + count(RUN_ROWS));
        let runs = work.read_range(StoreName::Messages, range, Some(1), Run::read)?;
        let Some(run) = runs.first() else { continue };
        let index = number.saturating_sub(run.first());
        let time = index.to_usize().and_then(|index| run.times.get(index)).copied();
        let place = time.map(|time| (run.first_order + index, time));
        first = [first, place].into_iter().flatten().reduce(earlier);
    }
    Ok(first)
}
