//! Remembers the calls of `cancel`, for messages that were then in a store that the broker did not know or could not read.
//!
//! A relay drops the messages that match a call's filter and were staged before it. Each queue keeps its last [`LENGTH`]
//! calls in one record of `meta`, without an expiry. A message whose call has been forgotten is delivered.

use uuid::Uuid;

use super::cancellations::{current, hash, is_later, now};
use crate::base::ids::text;
use crate::base::{CollectVec, Instant, Value};
use crate::model::{Fields, PendingFilter};
use crate::store::{Change, Key, StoreName};
use crate::work::{VerbResult, Work};

const LENGTH: usize = 1_024;

/// A call replaces those with its filter that are older than this, in milliseconds. Dependents need the time of the first.
const RECENT: f64 = 60_000.0;

/// This bit of a call's flags says that it cancels no more messages.
const ENDED: u64 = 1 << 63;

/// The hash of a filter, and the time of its call by the staging clock.
pub(crate) type Call = (u64, Instant);

/// A queue's calls, oldest first, each with its flags.
pub(crate) struct Calls(Vec<(Call, u64)>);

impl Calls {
    /// Those after this time.
    pub(crate) fn since(work: &mut Work<'_>, queue: &str, since: Instant) -> VerbResult<Self> {
        let record = current(work, key(queue))?;
        // A damaged record must not refuse every `cancel`.
        let bytes = record.and_then(|record| Fields::open(&record).ok()?.any().bytes()).unwrap_or_default();
        let call = |[hash, at, flags]: &[[u8; 8]; 3]| {
            ((u64::from_be_bytes(*hash), f64::from_be_bytes(*at)), u64::from_be_bytes(*flags))
        };
        let calls = bytes.as_chunks::<8>().0.as_chunks::<3>().0.iter().map(call);
        Ok(Self(calls.filter(|((_, at), _)| *at > since).collect_vec()))
    }

    /// The first call that has cancelled a staged message.
    pub(crate) fn find(&self, work: &Work<'_>, key: Option<&str>, id: Uuid, staged_at: Instant) -> Option<Call> {
        self.0.first()?;
        let id = text(id);
        let filters = [(None, None), (key, None), (None, Some(&*id)), (key, Some(&*id))];
        let own = filters.map(|(key, id)| filter_hash(key, id));
        let future = work.context.future_cancels.borrow();
        let was_future =
            |call: &Call| future.iter().any(|(known, seen_at)| known == call && staged_at.floor() <= *seen_at);
        self.in_force().find(|call| own.contains(&call.0) && is_later(work, call.1, staged_at) && !was_future(call))
    }

    /// Ends the calls from before the clock was set back. Once it had passed them again, they would cancel a message
    /// that was staged since and still waits, as for a full queue. `earliest` is the first staging time of the batch.
    pub(crate) fn end_future(&self, work: &mut Work<'_>, queue: &str, earliest: Instant) -> VerbResult<()> {
        let is_future = |work: &Work<'_>, at: Instant| at > earliest && !is_later(work, at, earliest);
        if self.in_force().any(|(_, at)| is_future(work, at)) {
            let mut calls = Self::since(work, queue, f64::NEG_INFINITY)?;
            let mut future = work.context.future_cancels.borrow_mut();
            for (call, flags) in calls.0.iter_mut().filter(|((_, at), _)| is_future(work, *at)) {
                *flags |= ENDED;
                // On a full disk, this commit fails.
                future.retain(|(known, _)| known != call);
                future.push((*call, now(work)));
            }
            drop(future);
            calls.write(work, queue);
        }
        Ok(())
    }

    fn in_force(&self) -> impl Iterator<Item = Call> {
        self.0.iter().filter(|(_, flags)| flags & ENDED == 0).map(|(call, _)| *call)
    }

    fn write(&self, work: &mut Work<'_>, queue: &str) {
        let mut bytes = Vec::new();
        for ((hash, at), flags) in self.0.iter().skip(self.0.len().saturating_sub(LENGTH)) {
            bytes.extend_from_slice([hash.to_be_bytes(), at.to_be_bytes(), flags.to_be_bytes()].as_flattened());
        }
        let record = Value::list(vec![Value::from(1u32), Value::from_bytes(&bytes)]);
        work.write(Change::Put(StoreName::Meta, key(queue), record));
    }
}

/// Notes a call.
pub(crate) fn note(work: &mut Work<'_>, queue: &str, filter: &PendingFilter, at: Instant) -> VerbResult<()> {
    let call = (filter_hash(filter.key.as_deref(), filter.message_id.as_deref()), at);
    let mut calls = Calls::since(work, queue, f64::NEG_INFINITY)?;
    calls.0.retain(|((hash, then), _)| *hash != call.0 || *then > at - RECENT);
    calls.0.push((call, 0));
    calls.write(work, queue);
    Ok(())
}

pub(crate) fn prefetch(work: &mut Work<'_>, queue: &str) {
    work.reads.want(StoreName::Meta, key(queue));
}

/// For a queue that is dropped.
pub(crate) fn forget(work: &mut Work<'_>, queue: &str) {
    work.write(Change::Delete(StoreName::Meta, key(queue)));
}

fn key(queue: &str) -> Key {
    Key::list(["cancels".into(), queue.into()])
}

fn filter_hash(key: Option<&str>, id: Option<&str>) -> u64 {
    hash(&[id.unwrap_or_default(), if key.is_some() { " " } else { "" }, key.unwrap_or_default()].concat())
}
