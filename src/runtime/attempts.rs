//! Tracks a transaction's attempts for poison message handling. `rules::poison` does the counting.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_util::FutureExt;
use litemap::LiteMap;

use crate::base::{CollectVec, EndpointId, Error, ErrorCode, Means, Result};
use crate::context::group_locks::Caller;
use crate::model::{Assessment, Catalog, Notification};
use crate::rules::consume::Consume;
use crate::rules::poison::{Attempt, EndAttempt, Progressed, ROLLBACKS, UNFINISHED, count};
use crate::rules::receive_order;
use crate::rules::removal::{self, Marks};
use crate::runtime::core::Core;
use crate::runtime::driver::Driver;
use crate::work::{Cached, ChangeSet, Purpose, ReadSet, VerbResult, Work};

/// The milliseconds between two commits of a transaction's progress, after the first two.
const PROGRESS_INTERVAL: f64 = 1_000.0;

/// Follows the cached receive order until it gets the lock of a group. Learning from the store that a group is held
/// would cost one storage transaction per group.
pub(crate) async fn lock_next_ready(core: &Core, queue: u32, caller: Caller) {
    // Keeps the locks that were requested during the previous batch, which would be released in the next task.
    for group in &core.heads.predict_groups(queue) {
        core.locks.share(group, caller.call);
    }
    while let Some(entry) = core.heads.predict(queue).filter(|_| core.locks.are_cheap()) {
        if !core.locks.is_held_by_another(&entry.group, caller) {
            core.locks.request(&entry.group, caller.call).await;
            if !core.locks.is_held_by_another(&entry.group, caller) {
                return;
            }
        }
        core.heads.pass(queue, entry.side);
    }
}

/// The start of an attempt, stored when a transaction first receives from a queue.
#[derive(Debug)]
pub(crate) struct Begun {
    queue: u32,
    side: EndpointId,
    is_poison: bool,
    notification: Notification,
    catalog: Rc<Catalog>,
}

/// The attempts of one transaction.
#[derive(Debug)]
pub(crate) struct Attempts {
    /// Per queue, the endpoint that it first received from.
    first: RefCell<LiteMap<u32, EndpointId>>,
    /// The endpoints in which it has marked rows as in flight, and the number that identifies it there.
    marked: RefCell<Vec<EndpointId>>,
    pub(crate) reader: Cell<u64>,
    has_lanes: Cell<bool>,
    /// How the start of an attempt is counted.
    pub(crate) start: Cell<Attempt>,
    pub(crate) assessment: RefCell<Assessment>,
    progress: Rc<Reported>,
    /// See [`ReceiveOptions::skipper`](crate::verbs::ReceiveOptions::skipper).
    pub(crate) skipper: Cell<u64>,
    pub(crate) heeds_cancels: Cell<bool>,
    /// See [`Marks::skipped`].
    pub(crate) skipped: Cell<Option<EndpointId>>,
}

/// The progress that a transaction has reported.
#[derive(Debug, Default)]
struct Reported {
    /// It is stored only after an attempt that was cut off, so that it costs other jobs nothing.
    is_needed: Cell<bool>,
    highest: Cell<f64>,
    /// A task is storing it.
    is_storing: Cell<bool>,
    has_been_best: Cell<bool>,
}

/// A queue's first attempt in this transaction, once it is counted.
#[derive(Clone, Copy)]
struct Counted {
    queue: u32,
    is_poison: bool,
}

impl Attempts {
    pub(crate) fn new(reader: u64) -> Self {
        Self {
            first: RefCell::default(),
            marked: RefCell::default(),
            reader: Cell::new(reader),
            has_lanes: Cell::new(false),
            start: Cell::new(Attempt::Begun),
            assessment: RefCell::default(),
            progress: Rc::default(),
            skipper: Cell::new(0),
            heeds_cancels: Cell::new(false),
            skipped: Cell::new(None),
        }
    }

    /// Whether it has received from a lane, so that its next receive probably needs a mark too.
    pub(crate) fn has_lanes(&self) -> bool {
        self.has_lanes.get()
    }

    /// Whether the start of an attempt has been committed.
    pub(crate) fn has_begun(&self) -> bool {
        !self.first.borrow().is_empty()
    }

    /// Whether a receive may be the transaction's first from this queue.
    pub(crate) fn may_begin(&self, core: &Core, name: &str) -> bool {
        let catalog = core.catalog();
        let number = catalog.queues.get(name).map(|queue| queue.number);
        number.is_none_or(|number| !self.first.borrow().contains_key(&number))
    }

    /// In the storage transaction that reads the rows: marks them as in flight, counts the start of an attempt
    /// if it is one, and corrects the ready-index entries that were found to sort too early. Reuses what `reader` has read.
    pub(crate) async fn begin(&self, reader: &Driver<'_>, consumes: &[Consume]) -> VerbResult<Option<Begun>> {
        let Some(side) = consumes.first().map(|first| first.side) else { return Ok(None) };
        let (mut reads, mut changes) = (ReadSet::default(), ChangeSet::default());
        let late = &reader.changes.late;
        for number in late.iter().map(|(late, _)| *late).chain(removal::to_mark(consumes)).map(|id| id.conversation) {
            if let Some(cached) = reader.changes.unchanged(number) {
                changes.conversations.insert(number, cached.clone());
            } else if let Some(record) = reader.reads.stored(number) {
                changes.read_conversation(number, Some(record));
            }
        }
        for (number, queue) in reader.changes.queues.iter() {
            changes.queues.insert(*number, Cached::read(queue.stored.clone()));
        }
        let catalog = Rc::clone(&reader.catalog);
        let mut driver = Driver { catalog, ..Driver::new(reader.core, reader.tx, &mut reads, &mut changes) };
        let begin = |work: &mut Work<'_>| {
            work.need(late.iter().map(|(late, _)| late.conversation), [])?;
            for (late, order) in late {
                receive_order::correct(work, *late, *order)?;
            }
            let counted = self.count_begin(work, side)?;
            if counted.is_none_or(|counted| !counted.is_poison) {
                removal::mark_received(work, consumes, &reader.changes.taken, self.reader.get())?;
            }
            Ok(counted)
        };
        let counted = driver.run(Purpose::Commit, begin).await?;
        driver.hand_over().await?;
        self.note_marks(consumes);
        let Some(Counted { queue, is_poison }) = counted else { return Ok(None) };
        let catalog = driver.catalog;
        Ok(Some(Begun { queue, side, is_poison, notification: changes.notification, catalog }))
    }

    fn count_begin(&self, work: &mut Work<'_>, id: EndpointId) -> VerbResult<Option<Counted>> {
        let service = work.require_conversation(id.conversation)?.require_side(id.role)?.service;
        let queue = work.queue_of(service)?.number;
        if self.first.borrow().contains_key(&queue) {
            return Ok(None);
        }
        Ok(Some(Counted { queue, is_poison: count(work, id, self.start.get())? }))
    }

    /// Called once [`Self::begin`] is committed. Fails if the messages were poison and the queue was switched off.
    pub(crate) fn begun(&self, core: &Rc<Core>, begun: Begun) -> Result<()> {
        if !begun.is_poison {
            self.first.borrow_mut().insert(begun.queue, begun.side);
            return Ok(());
        }
        core.keep_catalog(begun.catalog);
        core.announce(&begun.notification);
        let text = format!(
            "The queue was switched off: {ROLLBACKS} attempts in a row to handle the next messages of one conversation have failed, or {UNFINISHED} have begun and never ended. Look at them, mend the handler or END the conversation, then switch the queue on."
        );
        Err(Error::new(ErrorCode::QueueDisabled, text).with("reason", "poison").by(Means::SwitchQueueOn))
    }

    /// Records the attempt that a `ReceiveNext` on `queue` has stored.
    pub(crate) fn begun_next(&self, queue: u32, consumes: &[Consume]) {
        if let Some(first) = consumes.first() {
            self.first.borrow_mut().insert(queue, first.side);
        }
        self.note_marks(consumes);
    }

    /// Remembers the marks that the end of the attempt must clear.
    pub(crate) fn note_marks(&self, consumes: &[Consume]) {
        self.marked.borrow_mut().extend(removal::to_mark(consumes));
        self.has_lanes.set(self.has_lanes.get() || consumes.iter().any(|consume| consume.is_lane));
        self.progress.is_needed.update(|is_needed| is_needed || consumes.iter().any(|consume| consume.was_cut_off));
    }

    /// Stores the highest progress in the background. Reports that come meanwhile share the next commit.
    pub(crate) fn progress(&self, core: &Rc<Core>, amount: f64) {
        let core = Rc::clone(core);
        let reported = Rc::clone(&self.progress);
        let reader = self.reader.get();
        if !reported.is_needed.get() || !amount.is_finite() || amount <= reported.highest.get() {
            return;
        }
        reported.highest.set(amount);
        if reported.is_storing.replace(true) {
            return;
        }
        let (sides, spawn) = (self.current().0, Rc::clone(&core.host.spawn));
        let store = async move {
            let mut amount = 0.0;
            while amount < reported.highest.get() {
                amount = reported.highest.get();
                // If it can't be stored, the earlier attempts go on counting.
                let stored = core.commit_own(Progressed { sides: sides.clone(), reader, amount }).await;
                if !matches!(stored, Ok(false)) && reported.has_been_best.replace(true) {
                    core.host.pulse.timer.sleep(PROGRESS_INTERVAL).await;
                }
            }
            reported.is_storing.set(false);
        };
        spawn(store.boxed_local());
    }

    /// Forgets the attempts, because their end is stored or on its way.
    pub(crate) fn forget(&self) {
        self.first.take();
        self.marked.take();
    }

    /// The verb that counts the end of the attempts, if any began.
    pub(crate) fn end(&self, attempt: Attempt) -> Option<EndAttempt> {
        let (sides, marks) = self.current();
        self.forget();
        (!sides.is_empty() || !marks.sides.is_empty()).then_some(EndAttempt { sides, marks, attempt })
    }

    /// The endpoints that carry the count of an attempt, and the marks.
    pub(crate) fn current(&self) -> (Vec<EndpointId>, Marks) {
        let marks = Marks {
            reader: self.reader.get(),
            sides: self.marked.borrow().clone(),
            applied: self.assessment.borrow().applied,
            skipped: self.skipped.get(),
        };
        (self.first.borrow().values().copied().collect_vec(), marks)
    }

    /// Ends the attempts without counting them, because the application did not fail.
    pub(crate) fn withdraw(&self, core: &Rc<Core>, attempt: Attempt) {
        if let Some(verb) = self.end(attempt) {
            drop(core.commit_own(verb));
        }
    }
}
