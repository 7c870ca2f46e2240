//! The messages between a queue and the callers of `receive`. No future owns its message, so any receive can finish what
//! another has begun, whether that one was dropped or is only no longer polled.
//!
//! Buffers belong to the thread, because an application may drop its client together with a receive, and open another.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;

use futures_util::FutureExt;

use crate::base::Notifier;
use crate::client::connection::{SharedTask, shared_task};
use crate::client::error::Result;
use crate::client::message::{DialogEvent, Row, read_event};
use crate::client::queue::Queue;
use crate::client::signals::{Latch, unless};
use crate::client::transaction::Transaction;

thread_local! {
    static BUFFERS: RefCell<Vec<Rc<Buffer>>> = RefCell::default();
}

/// A message that a transaction has received.
pub(super) struct Entry {
    pub(super) row: Row,
    pub(super) is_of_dialog: bool,
    /// A receive sets this to begin the commit.
    pub(super) requested: Rc<Latch>,
    /// Unless it gives true, the message is still in the queue, and no longer in the buffer.
    pub(super) is_committed: SharedTask<Result<bool>>,
    /// Whether its conversation was ended while it waited here.
    pub(super) has_ended: OnceCell<SharedTask<bool>>,
}

/// The buffer of one queue of one database.
#[derive(Default)]
pub(super) struct Buffer {
    name: (Rc<str>, Rc<str>),
    entries: RefCell<Vec<Rc<Entry>>>,
    receivers: Cell<usize>,
    /// An entry was added, or a receiver dropped.
    changed: Notifier,
    cancelled_reads: RefCell<Vec<SharedTask<Result<bool>>>>,
}

impl Buffer {
    /// Adds a message that `tx` has received. `tx` locks its conversation, so it is rolled back if no receive is left, or if
    /// none requests the message before `expired`.
    pub(super) fn add(self: &Rc<Self>, row: Row, tx: Transaction, expired: impl Future + 'static) {
        let (is_of_dialog, requested) = (!tx.engine.has_lane_messages(), Rc::<Latch>::default());
        let entry = Rc::new_cyclic(|entry| {
            let (buffer, entry, request) = (Rc::clone(self), entry.clone(), Rc::clone(&requested));
            let is_committed = shared_task(async move {
                unless(buffer.wait_until(|| buffer.is_unused()), unless(expired, request.wait())).await;
                let commits = request.is_set() && !buffer.is_unused() && tx.engine.is_open();
                let result = if commits { tx.commit().await.map(|()| true) } else { Ok(false) };
                if let Some(entry) = entry.upgrade().filter(|_| result != Ok(true)) {
                    buffer.remove(&entry);
                }
                result
            });
            Entry { row, is_of_dialog, requested, is_committed, has_ended: OnceCell::new() }
        });
        self.entries.borrow_mut().push(entry);
        self.changed.notify();
    }

    /// The first entry that `read` accepts.
    pub(super) fn find<T>(&self, read: impl Fn(&Row) -> Option<T>) -> Option<(T, Rc<Entry>)> {
        self.entries.borrow().iter().find_map(|entry| Some((read(&entry.row)?, Rc::clone(entry))))
    }

    /// Returns false if another receive has removed the entry first.
    pub(super) fn remove(&self, entry: &Rc<Entry>) -> bool {
        self.entries.borrow_mut().extract_if(.., |other| Rc::ptr_eq(other, entry)).count() > 0
    }

    pub(super) async fn wait_until(&self, condition: impl Fn() -> bool) {
        while !condition() {
            // The notifier outlives this borrow, so the result is never an error.
            let _ = self.changed.listen().await;
        }
    }

    pub(super) fn note_cancelled(&self, read: &SharedTask<Result<bool>>) {
        self.cancelled_reads.borrow_mut().push(read.clone());
    }

    /// The reads of dropped receives that are still running. They hold conversations, which another read would skip.
    pub(super) fn cancelled_reads(&self) -> Vec<SharedTask<Result<bool>>> {
        let mut reads = self.cancelled_reads.borrow_mut();
        reads.retain(|read| read.clone().now_or_never().is_none());
        reads.clone()
    }

    fn is_unused(&self) -> bool {
        self.receivers.get() == 0
    }
}

/// Discards a cancelled timer that a dropped receive has already taken out of its queue.
pub(in crate::client) fn discard_timer(handle: &str, name: String) {
    let timer = Ok(DialogEvent::<()>::Timer(name));
    let is_meant = |row: &Row| *row.stored.conversation_handle == *handle && read_event(&row.stored) == timer;
    // That fails only while the thread exits.
    for buffer in BUFFERS.try_with(|buffers| buffers.borrow().clone()).unwrap_or_default() {
        buffer.entries.borrow_mut().retain(|entry| !(entry.requested.is_set() && is_meant(&entry.row)));
    }
}

/// One receive's use of its queue's buffer.
pub(super) struct Receiver(pub(super) Rc<Buffer>);

impl Receiver {
    pub(super) fn new<T>(queue: &Queue<T>) -> Self {
        let name = (Rc::clone(&queue.connection.core.instance_id), Rc::clone(&queue.name));
        let found = BUFFERS.try_with(|buffers| {
            let mut buffers = buffers.borrow_mut();
            buffers.retain(|buffer| Rc::strong_count(buffer) > 1 || !buffer.entries.borrow().is_empty());
            match buffers.iter().find(|buffer| buffer.name == name) {
                Some(buffer) => Rc::clone(buffer),
                None => Rc::clone(buffers.push_mut(Rc::new(Buffer { name, ..Buffer::default() }))),
            }
        });
        // That fails only while the thread exits.
        let buffer = found.unwrap_or_default();
        buffer.receivers.update(|count| count + 1);
        Self(buffer)
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.0.receivers.update(|count| count - 1);
        self.0.changed.notify();
    }
}
