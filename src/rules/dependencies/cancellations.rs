//! Remembers when keys had a message cancelled, for dependents that were still staged then.
//!
//! The broker can't know whether anything is staged, or for how long. So a queue keeps its last [`LENGTH`] cancelled keys
//! without an expiry, in one record of `meta`. A dependent that is older than all of them is put on hold in doubt.

use std::rc::Rc;

use super::release::hold_reason;
use crate::base::{CollectVec, Instant, Map, Value, sort};
use crate::model::dependency::Wait;
use crate::model::{Dependency, Fields, Finished, OutcomeState, Read};
use crate::store::{Change, Key, StoreName};
use crate::work::{VerbResult, Work, for_all};

const LENGTH: usize = 1_024;

#[derive(Default)]
struct Cancellations {
    /// The latest time among the entries that were dropped.
    forgotten: Option<Instant>,
    /// The hash of a key, and the time by the staging clock. Oldest first.
    entries: Vec<(u64, Instant)>,
}

impl Cancellations {
    fn of(work: &mut Work<'_>, queue: &str) -> VerbResult<Self> {
        let record = current(work, key(queue))?;
        // A damaged record must not refuse every `cancel`.
        Ok(record.and_then(|record| Self::read(&record).ok()).unwrap_or_default())
    }

    fn read(record: &Value) -> Read<Self> {
        let mut fields = Fields::open(record)?;
        let (forgotten, bytes) = (fields.any().number(), fields.any().bytes().unwrap_or_default());
        let pairs = bytes.as_chunks::<8>().0.as_chunks::<2>().0;
        let entries = pairs.iter().map(|[hash, at]| (u64::from_be_bytes(*hash), f64::from_be_bytes(*at))).collect_vec();
        Ok(Self { forgotten, entries })
    }

    fn record(&self) -> Value {
        let words: Vec<_> =
            self.entries.iter().flat_map(|(hash, at)| [hash.to_be_bytes(), at.to_be_bytes()]).collect_vec();
        let forgotten = self.forgotten.map_or_else(Value::null, Value::from);
        Value::list(vec![Value::from(1u32), forgotten, Value::from_bytes(words.as_flattened())])
    }

    fn add(&mut self, mut hashes: Vec<u64>, at: Instant) {
        sort::ascending(&mut hashes);
        hashes.dedup();
        self.entries.retain(|(hash, then)| *then > at || hashes.binary_search(hash).is_err());
        self.entries.extend(hashes.into_iter().map(|hash| (hash, at)));
        let dropped = self.entries.drain(..self.entries.len().saturating_sub(LENGTH));
        self.forgotten = dropped.map(|(_, then)| then).chain(self.forgotten).reduce(f64::max);
    }
}

fn key(queue: &str) -> Key {
    Key::list(["cancelled".into(), queue.into()])
}

/// A record of `meta`, as this unit of work has written or found it.
pub(super) fn current(work: &mut Work<'_>, key: Key) -> VerbResult<Option<Value>> {
    let written = work.changes.writes.iter().rev().find_map(|change| match change {
        Change::Put(StoreName::Meta, own, record) if *own == key => Some(record.clone()),
        _ => None,
    });
    if written.is_some() { Ok(written) } else { work.get(StoreName::Meta, key) }
}

/// Whether a cancel came after the staging. If only the cancel lies in the future, the clock was set back between the two.
pub(super) fn is_later(work: &Work<'_>, at: Instant, staged_at: Instant) -> bool {
    at > staged_at && !(staged_at.floor()..at.floor()).contains(&now(work))
}

/// FNV-1a. The hasher of the standard library may change between releases.
pub(super) fn hash(key: &str) -> u64 {
    key.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

pub(super) fn now(work: &Work<'_>) -> Instant {
    work.context.staging_clock.get().map_or(work.now, |clock| clock())
}

/// Notes the keys of the messages that were cancelled, now or `at` an earlier time.
pub(crate) fn note(work: &mut Work<'_>, finished: &[Finished], at: Option<Instant>) -> VerbResult<()> {
    let mut queues: Map<Rc<str>, Vec<u64>> = Map::default();
    let cancelled = finished.iter().filter(|one| matches!(one.state, OutcomeState::Cancelled { .. }));
    for Dependency { queue, key } in cancelled.filter_map(|one| one.message.dependency()) {
        queues.change(queue, |hashes| hashes.push(hash(&key)));
    }
    for_all(queues.iter(), &mut |(queue, hashes)| {
        let mut known = Cancellations::of(work, queue)?;
        known.add(hashes.clone(), at.unwrap_or_else(|| now(work)));
        work.write(Change::Put(StoreName::Meta, key(queue), known.record()));
        Ok(())
    })
}

/// Why a staged message is put on hold, if it is.
pub(crate) fn hold(work: &mut Work<'_>, waits: &[Wait], staged_at: Instant) -> VerbResult<Option<Rc<str>>> {
    let mut doubt = None;
    for Wait { on: dependency, .. } in waits {
        let (known, own) = (Cancellations::of(work, &dependency.queue)?, hash(&dependency.key));
        let is_later = |at: Instant| is_later(work, at, staged_at);
        if known.entries.iter().any(|(hash, at)| *hash == own && is_later(*at)) {
            return Ok(Some(hold_reason(dependency)));
        }
        if known.forgotten.is_some_and(is_later) {
            doubt = Some(&dependency.queue);
        }
    }
    Ok(doubt.map(|queue| format!("DependencyCancelled: More than {LENGTH} keys of the queue \"{queue}\" were cancelled while this message was staged, perhaps also one that it waited for. Retry it to run it anyway, or cancel it.").into()))
}

pub(crate) fn prefetch(work: &mut Work<'_>, queue: &str) {
    work.reads.want(StoreName::Meta, key(queue));
}

/// For a queue that is dropped.
pub(crate) fn forget(work: &mut Work<'_>, queue: &str) {
    work.write(Change::Delete(StoreName::Meta, key(queue)));
}
