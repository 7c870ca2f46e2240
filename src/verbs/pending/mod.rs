//! `cancel` and `retryNow`, which change pending messages wherever they are kept. Neither waits for a reader.
//!
//! A call for a whole queue is one commit, made of pages: each page answers with the verb for the next one. A message
//! is found by its id with a view beforehand, so that the scan does not block writers.
//!
//! A missing value never widens the filter of `cancel` or `retryNow`.

pub(crate) mod cancel;
mod event;
mod retry;
pub(crate) mod retry_with;

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use crate::base::{CollectVec, Instant, Value};
use crate::context::Context;
use crate::model::lane::{named, names_of};
use crate::model::{Class, Conversation, PendingFilter, PendingState, Retry, RowAddress, failure_lookup};
use crate::rules::dependencies::cancel_calls;
use crate::rules::failures::{self, Kept};
use crate::rules::{by_key, removal};
use crate::store::{Key, Range, StoreName};
use crate::verbs::redrive::SizeLimit;
use crate::work::{Needs, ReadSet, ReserveShare, Stores, Then, Verb, VerbResult, Work, for_all};

/// The records examined between two flushes.
const PAGE: u32 = 256;

/// What to do with the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Cancel,
    /// Also cancels those that are in flight.
    CancelRunning,
    Retry,
}

/// Which messages of the queue.
#[derive(Clone, Debug)]
pub(crate) enum Target {
    /// All, from the part with this index on, and in that part after this key.
    All(usize, Option<Key>),
    Key(Rc<str>),
    /// The messages in these rows, if they are still there.
    Rows(Vec<RowAddress>),
    /// Messages that a custom store has listed.
    Listed(Vec<Uuid>),
    /// Those that were staged before this time of the staging clock. A relay drops them, and they are not counted.
    Staged(PendingFilter, Instant),
    /// `Staged` together with `Key` or `All`, so that no relay comes between them, and neither commits alone.
    WithStaged(PendingFilter, Instant),
}

impl Target {
    /// For a filter without an id.
    pub(crate) fn of(filter: &PendingFilter) -> Self {
        filter.key.clone().map_or(Self::All(0, None), Self::Key)
    }
}

/// Cancels or retries pending messages.
#[derive(Clone, Debug)]
pub(crate) struct ChangePending {
    pub(crate) queue: Rc<str>,
    pub(crate) state: Option<PendingState>,
    pub(crate) action: Action,
    pub(crate) target: Target,
    pub(crate) size_limit: SizeLimit,
    /// The messages that earlier pages have changed.
    pub(crate) count: u64,
}

pub(crate) struct Changed {
    pub(crate) count: u64,
    next: Option<Rc<dyn Verb>>,
}

/// A queue by its name, and its own service, which has its lanes.
pub(crate) struct Scope<'a> {
    pub(crate) queue: &'a Rc<str>,
    pub(crate) service: u32,
    /// Only the messages in this state are changed.
    state: Option<PendingState>,
    /// `cancel` removes messages in flight too.
    has_running: bool,
    size_limit: SizeLimit,
}

impl<'a> Scope<'a> {
    pub(crate) fn of(work: &mut Work<'_>, queue: &'a Rc<str>) -> VerbResult<Self> {
        let number = work.look_up(|catalog| catalog.queue(queue))?.number;
        work.queue(number)?;
        let service = work.look_up(|catalog| catalog.service(queue))?.number;
        Ok(Self { service, ..Self::undefined(queue) })
    }

    /// A queue that is not defined has messages only in the error queue.
    pub(crate) fn undefined(queue: &'a Rc<str>) -> Self {
        Self { queue, service: u32::MAX, state: None, has_running: false, size_limit: SizeLimit::default() }
    }

    /// The first row number of a class that `cancel` may remove.
    fn first_removable(&self, work: &Work<'_>, lane: &Conversation, class: Class) -> VerbResult<u64> {
        if self.has_running { Ok(0) } else { removal::first_free(work, lane, class) }
    }

    fn has(&self, state: PendingState) -> bool {
        state.matches(self.state)
    }

    /// Whether it has a row that waits in `queue`, for a retry or on hold.
    fn has_waiting(&self, retry: &Retry, queue: &Rc<str>) -> bool {
        queue == self.queue && self.has(PendingState::of_waiting(retry))
    }

    /// Whether a conversation holds a message that failed in this queue.
    fn has_failed(&self, conversation: &Conversation) -> bool {
        conversation.failed().is_some_and(|failed| failed.queue == *self.queue)
    }

    /// A page of the queue's own lanes.
    fn lanes(&self, work: &mut Work<'_>, after: Option<&Key>) -> VerbResult<(Vec<Conversation>, Option<Key>)> {
        let range = after_key(names_of(self.service), after);
        let numbers = work.read_range(StoreName::Members, range.clone(), Some(PAGE), named);
        let (_, last) = page(work, StoreName::Members, &range, PAGE)?;
        Ok((by_key::read_all(work, &numbers?)?, last))
    }

    /// On the first page: the conversations with a message in the scope's state, if lookups lead to all of them.
    fn waiting(&self, work: &mut Work<'_>, after: Option<&Key>) -> VerbResult<Option<Vec<u64>>> {
        if after.is_some() || !failures::cover(work, self.queue, self.state)? {
            return Ok(None);
        }
        failures::conversations(work, (None, Some(self.queue)), Kept::InPlace, failures::PAGE)
    }

    /// A page of the lanes in the error queue that hold this queue's messages.
    fn failed(&self, work: &mut Work<'_>, after: Option<&Key>) -> VerbResult<(Vec<Conversation>, Option<Key>)> {
        let own = failure_lookup::of_source(Key::Text(Rc::clone(self.queue)));
        let (keys, last) = page(work, StoreName::Members, &after_key(own, after), PAGE)?;
        let numbers: Vec<u64> = keys.iter().filter_map(failure_lookup::conversation).collect_vec();
        Ok((by_key::read_all(work, &numbers)?, last))
    }
}

/// Changes one page of a part of the queue. Returns the count and, if the page was full, its last key.
type Part = fn(&mut Work<'_>, &Scope<'_>, Option<&Key>) -> VerbResult<(u64, Option<Key>)>;

impl Verb for ChangePending {
    type Output = Changed;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Changed> {
        work.after_others()?;
        let (has_running, size_limit) = (self.action == Action::CancelRunning, self.size_limit.clone());
        let scope = Scope { state: self.state, has_running, size_limit, ..Scope::of(work, &self.queue)? };
        let is_cancel = self.action != Action::Retry;
        if is_cancel {
            work.catalog.check_ordinary(scope.service)?;
            cancel::check_store(work)?;
        }
        let count = match &self.target {
            Target::All(index, after) => {
                let parts: &[Part] = if is_cancel { &cancel::PARTS } else { &retry::PARTS };
                if let Some(part) = parts.get(*index) {
                    let (count, last) = part(work, &scope, after.as_ref())?;
                    let target = Target::All(index + usize::from(last.is_none()), last);
                    let next = Self { target, count: self.count + count, ..self.clone() };
                    return Ok(Changed { count: next.count, next: Some(Rc::new(next)) });
                }
                self.count
            }
            Target::Key(key) if is_cancel => cancel::key(work, &scope, key)?,
            Target::Key(key) => retry::key(work, &scope, key)?,
            Target::Rows(addresses) if is_cancel => cancel::rows(work, &scope, addresses)?,
            Target::Rows(addresses) => {
                let mut count = 0;
                for_all(addresses.iter(), &mut |address| {
                    count += retry::row(work, &scope, *address)?;
                    Ok(())
                })?;
                count
            }
            Target::Listed(ids) => cancel::listed(work, ids)?,
            Target::Staged(filter, at) => cancel_calls::note(work, &self.queue, filter, *at).map(|()| 0)?,
            Target::WithStaged(filter, at) => {
                cancel_calls::prefetch(work, &self.queue);
                let changed = Self { target: Target::of(filter), ..self.clone() }.run(work)?;
                return cancel_calls::note(work, &self.queue, filter, *at).map(|()| changed);
            }
        };
        if !is_cancel {
            retry::end_pauses(work, &scope)?;
        }
        work.changes.notification.cancelled |= has_running && count > 0;
        Ok(Changed { count, next: None })
    }

    fn then(changed: &Changed) -> Then {
        changed.next.clone().map_or(Then::Keep, Then::NextPage)
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        if let Some(queue) = context.catalog().queues.get(&self.queue) {
            reads.want_queue(queue.number);
        }
    }
}

fn after_key(range: Range, after: Option<&Key>) -> Range {
    after.into_iter().cloned().fold(range, Range::behind)
}

/// The first keys of a range, and the last of them if more may follow.
fn page(work: &mut Work<'_>, store: StoreName, range: &Range, size: u32) -> VerbResult<(Vec<Value>, Option<Key>)> {
    let keys = work.get_keys(store, range.clone(), Some(size))?.to_vec();
    let last = keys.last().filter(|_| keys.len().to_u32() == Some(size)).and_then(Key::from_value);
    Ok((keys, last))
}
