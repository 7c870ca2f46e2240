//! `alterQueue` and `alterService`: only what is given changes.

use std::rc::Rc;

use crate::base::{CollectVec, EndpointId, Error, Instant, Result};
use crate::model::definitions::Status;
use crate::model::{
    FIRST_QUEUE, HeldEntry, Queue, QueueDefinition, QueueOptions, ReadyEntry, ServiceChange, ServiceDefinition,
};
use crate::rules::arrival;
use crate::rules::definitions::define::{Defining, set_options};
use crate::store::{Change, Key, StoreName};
use crate::verbs::errors;
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// `ALTER QUEUE`: only the options that are given change.
pub(crate) struct AlterQueue(pub(crate) Rc<str>, pub(crate) QueueOptions);

impl Verb for AlterQueue {
    type Output = ();

    fn check(&self, now: Instant) -> Result<()> {
        self.1.check_units(now)
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let Self(name, options) = self;
        // Flush earlier verbs first, so that no run is half in the queue and half held.
        work.after_others()?;
        work.queue(FIRST_QUEUE)?;
        let before = work.look_up(|catalog| catalog.queue(name))?;
        let mut after = before.clone();
        set_options(&mut after, options)?;
        if let Some(status) = options.status {
            (after.receive_enabled, after.enqueue_enabled) = (status == Status::On, status == Status::On);
        }
        // A saga can only be paused.
        if after != (QueueDefinition { activation: after.activation, ..before.clone() }) {
            work.catalog.queue_of_kind(name, false)?;
        }

        let mut defining = Defining::from(&work.catalog);
        defining.put_queue(&after, before != after);
        defining.finish(work)?;

        if options.status == Some(Status::On) {
            work.queue(before.number)?;
            work.change_queue(before.number, Queue::forget_trials);
            let waiting = held_entries(work, before.number)?.iter().map(|entry| entry.side).collect_vec();
            release_held(work, waiting)?;
        }
        if before.receive_enabled && !after.receive_enabled {
            work.changes.notification.disabled.push((Rc::clone(&before.name), "altered"));
        }
        // An alter that changes nothing is not published, unless it switches the queue on.
        if before != after || options.status == Some(Status::On) {
            work.changes.notification.touch_all(&before.name);
        }
        Ok(())
    }
}

/// `ALTER SERVICE`: changes the contracts or the queue. Open conversations keep their contract.
pub(crate) struct AlterService(pub(crate) Rc<str>, pub(crate) ServiceChange);

impl Verb for AlterService {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let Self(name, change) = self;
        work.after_others()?;
        work.queue(FIRST_QUEUE)?;
        let before = work.look_up(|catalog| catalog.service(name))?;
        if work.catalog.is_own(&before) {
            return Err(errors::own_service(&before.name, "altered").into());
        }
        let mut after = before.clone();
        after.contracts = contracts(work, &before, change)?;
        let from = work.queue_of(before.number)?;
        let to = match &change.queue {
            Some(queue) => work.look_up(|catalog| catalog.queue_of_kind(queue, false))?,
            None => from.clone(),
        };
        after.queue = to.number;
        if after == before {
            return Ok(());
        }
        let entries =
            if from.number == to.number { MovedEntries::default() } else { MovedEntries::read(work, &before)? };

        let mut defining = Defining::from(&work.catalog);
        defining.put_service(after);
        defining.finish(work)?;
        if from.number != to.number {
            entries.move_to(work, before.number, &from, &to)?;
        }
        Ok(())
    }
}

/// The contracts that the service accepts afterwards. Adding one it has, or dropping one it lacks, does nothing, so an
/// application can repeat the same alter at every start.
fn contracts(work: &mut Work<'_>, service: &ServiceDefinition, change: &ServiceChange) -> VerbResult<Vec<Rc<str>>> {
    for contract in change.add_contracts.iter().chain(&change.drop_contracts) {
        work.look_up(|catalog| catalog.contract(contract))?;
    }
    if let Some(both) = change.add_contracts.iter().find(|contract| change.drop_contracts.contains(contract)) {
        let problem = format!("names the contract \"{both}\", which is also to be added");
        return Err(Error::invalid_argument("dropContracts", &problem).into());
    }
    let mut contracts = service.contracts.clone();
    contracts.retain(|contract| !change.drop_contracts.contains(contract));
    for added in &change.add_contracts {
        if !contracts.contains(added) {
            contracts.push(Rc::clone(added));
        }
    }
    Ok(contracts)
}

/// A service's index entries: endpoints with ready rows, and endpoints with held rows.
#[derive(Default)]
struct MovedEntries {
    entries: Vec<ReadyEntry>,
    held: Vec<HeldEntry>,
}

impl MovedEntries {
    fn read(work: &mut Work<'_>, service: &ServiceDefinition) -> VerbResult<Self> {
        let mut entries =
            work.read_range(StoreName::Turns, ReadyEntry::of_queue(service.queue), None, ReadyEntry::read)?;
        entries.retain(|entry| entry.service == service.number);
        let waiting = held_entries(work, service.queue)?;
        work.need(waiting.iter().map(|entry| entry.side.conversation), [])?;
        let mut held = Vec::new();
        for entry in waiting {
            let conversation = work.conversation(entry.side.conversation)?;
            let side = conversation.as_ref().and_then(|conversation| conversation.side(entry.side.role));
            held.extend(side.filter(|side| side.service == service.number).map(|_| entry));
        }
        Ok(Self { entries, held })
    }

    /// Moves a service's entries and counters to another queue. Rows name their service, not their queue, so none is touched.
    /// They keep their order numbers, so they sort among the new queue's rows by the queues' blocks of numbers, not by time.
    ///
    /// If the new queue is on, held rows are released. If it is off, ready rows stay ready, as in a queue that is
    /// switched off: only held rows and later arrivals wait (D12 in tests/conformance/behaviours.md).
    fn move_to(
        self,
        work: &mut Work<'_>,
        service: u32,
        from: &QueueDefinition,
        to: &QueueDefinition,
    ) -> VerbResult<()> {
        for entry in &self.entries {
            let moved = ReadyEntry { queue: to.number, ..entry.clone() };
            rekey(work, entry.key(), moved.key(), &moved);
            if let (Some(old), Some(new)) = (entry.twin_key(), moved.twin_key()) {
                rekey(work, old, new, &moved);
            }
        }
        for entry in &self.held {
            let moved = HeldEntry { queue: to.number, ..*entry };
            work.write(Change::Delete(StoreName::Turns, entry.key()));
            work.write(Change::Put(StoreName::Turns, moved.key(), moved.record()));
        }
        let mut counters = None;
        work.change_queue(from.number, |queue| {
            counters = queue.services.remove(&service);
            queue.index_version += 1;
        });
        work.change_queue(to.number, |queue| {
            queue.services.insert(service, counters.unwrap_or_default());
            queue.index_version += 1;
            // Forces a new block of order numbers, so that later rows sort after those that the service brings along.
            queue.next_order = queue.end_of_orders;
        });
        if to.receive_enabled && !self.entries.is_empty() {
            work.changes.notification.enqueue(&to.name);
        }
        // Held rows are now released, or held for another reason.
        work.changes.notification.transmission |= !self.held.is_empty();
        if to.enqueue_enabled {
            release_held(work, self.held.iter().map(|entry| entry.side).collect_vec())?;
        }
        Ok(())
    }
}

fn rekey(work: &mut Work<'_>, old: Key, new: Key, entry: &ReadyEntry) {
    work.write(Change::Delete(StoreName::Turns, old));
    work.write(Change::Put(StoreName::Turns, new, entry.record()));
}

fn held_entries(work: &mut Work<'_>, queue: u32) -> VerbResult<Vec<HeldEntry>> {
    work.read_range(StoreName::Turns, HeldEntry::of_queue(queue), None, HeldEntry::read)
}

/// Releases the endpoints' held rows into their queue. No body is touched.
fn release_held(work: &mut Work<'_>, sides: Vec<EndpointId>) -> VerbResult<()> {
    work.need(sides.iter().map(|side| side.conversation), [])?;
    for side in sides {
        if let Some(mut conversation) = work.conversation(side.conversation)? {
            arrival::release(work, &mut conversation, side.role)?;
            work.save(conversation);
        }
    }
    Ok(())
}
