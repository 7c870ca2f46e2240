//! Rebuilds the record of the sequences and the delayed-message count. Deleted records may have had higher numbers than
//! any that is stored, and other contexts may hold unused ones. So each sequence restarts far above the highest found.

use super::number;
use crate::base::CollectVec;
use crate::model::delayed::all_messages;
use crate::model::delayed::run::count_messages;
use crate::model::dependency::{Location, NODES, Node};
use crate::model::message::count;
use crate::model::{Due, FIRST_QUEUE, Numbers, Queue, Run};
use crate::rules::delayed::handoff;
use crate::store::{Change, Direction, Key, Range, Source, StoreName};
use crate::work::{Interrupt, Request, VerbResult, Work};

/// The gaps: far more than can have been used up, yet small compared with the range of each sequence.
const CONVERSATIONS: u64 = 1 << 24;
const ORDERS: u64 = 1 << 32;
const DEFINITIONS: u64 = 1 << 16;
const STAMPS: u64 = 1 << 32;

pub(crate) fn repair(work: &mut Work<'_>, key: &Key) -> VerbResult<bool> {
    if *key != Numbers::key() {
        return Ok(false);
    }
    match Numbers::read(work.get(StoreName::Meta, key.clone())?.as_ref()) {
        Ok(_) => return Ok(true),
        Err(error) if error.is_corrupt() => {}
        Err(error) => return Err(error.into()),
    }
    if !work.is_fresh {
        return Err(Interrupt::StaleCatalog);
    }
    let conversation = work.get_keys(StoreName::Conversations, Range::all(), None)?.last().and_then(Key::from_value);
    let conversation = conversation.as_ref().and_then(number).unwrap_or_default();
    let of_rows = last_run(work, Source::Store(StoreName::Messages), Range::all())?.map(|run| run.side.conversation);

    let queues: Vec<Queue> = work
        .get_range(StoreName::Queues, Range::all(), None)?
        .iter()
        .filter_map(|record| Queue::from_record(FIRST_QUEUE, record).ok())
        .collect_vec();
    let services: Vec<u32> = work.catalog.services.values().map(|service| service.number).collect_vec();
    let mut order = queues.iter().map(|queue| queue.end_of_orders).max().unwrap_or_default();
    for service in &services {
        let last = last_run(work, Source::Order, Range::prefix(vec![(*service).into()]))?;
        order = order.max(last.map_or(0, |run| run.last_order()));
    }

    let due =
        work.get_keys(StoreName::Due, Range::all(), None)?.iter().filter_map(Due::read).map(|due| due.stamp).max();
    let stamp = queues.iter().map(|queue| queue.stamp).chain(due).max().unwrap_or_default();
    let of_queues = queues.iter().map(|queue| queue.number);
    let queue = work.catalog.queues.values().map(|queue| queue.number).chain(of_queues).max().unwrap_or_default();
    let counted = queues.iter().flat_map(|queue| queue.services.keys()).copied();
    let service = services.iter().copied().chain(counted).max().unwrap_or_default();

    let stamp = stamp.max(work.catalog.stamp);
    let in_handoff = work.get_keys(StoreName::Delayed, handoff::rows(), None)?.to_vec();
    let handoff_stamps = in_handoff.iter().filter_map(|key| number(&Key::from_value(&key.item(1))?)).max();
    let (in_handoff, stamp) = (count(in_handoff.len()), stamp.max(handoff_stamps.unwrap_or_default()));
    let delayed = work.get_keys(StoreName::Delayed, all_messages(), None)?;
    let stamps = delayed.iter().filter_map(|key| number(&Key::from_value(&key.item(1))?));
    let (delayed, stamp) = (count_messages(delayed) + in_handoff, stamps.fold(stamp, u64::max));
    let nodes = work.get_range(StoreName::Members, Range::prefix(vec![NODES.into()]), None)?;
    let (mut stamp, mut delayed_nodes) = (stamp, 0);
    for node in nodes.iter().filter_map(|record| Node::read(record).ok()) {
        stamp = node.waits.iter().map(|wait| wait.rank).chain(node.rank).fold(stamp, u64::max);
        delayed_nodes += u64::from(node.location == Location::Delayed);
    }
    let next = [
        conversation.max(of_rows.unwrap_or_default()) + CONVERSATIONS,
        order + ORDERS,
        u64::from(queue) + DEFINITIONS,
        u64::from(service) + DEFINITIONS,
        stamp + STAMPS,
    ];
    let mut numbers = Numbers::beginning_with(next, delayed);
    (numbers.delayed_nodes, numbers.outcomes_stamp) = (delayed_nodes, work.catalog.stamp);
    work.write(Change::Put(StoreName::Meta, key.clone(), numbers.record()));
    work.changes.numbers = Some(numbers);
    Ok(true)
}

/// The last run of a range, if it can be read.
fn last_run(work: &mut Work<'_>, source: Source, range: Range) -> VerbResult<Option<Run>> {
    let last = work.reads.answer(Request::Range(source, range, Some(1), Direction::Backward))?;
    Ok(last.first().and_then(|record| Run::read(record).ok()))
}
