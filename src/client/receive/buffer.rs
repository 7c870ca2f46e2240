//! The messages between a queue and the callers of `receive`. No future owns its message, so any receive can finish what
//! another has begun, whether that one was dropped or is only no longer polled.
//!
//! Buffers belong to the thread, because an application may drop its client together with a receive, and open another.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared, join_all};

use crate::base::{Error, Notifier};
use crate::client::connection::in_task;
use crate::client::error::Result;
use crate::client::message::Row;
use crate::client::platform;
use crate::client::queue::Queue;
use crate::runtime::transaction::Transaction;

thread_local! {
    static BUFFERS: RefCell<Vec<Rc<Buffer>>> = RefCell::default();
}

/// Resolves when a call has ended.
type Ended = Shared<oneshot::Receiver<()>>;

/// A message that a transaction has received.
pub(super) struct Entry {
    pub(super) row: Row,
    pub(super) is_of_dialog: bool,
    /// Begins when a receive first awaits it. If it fails, the message is still in the queue.
    pub(super) commit: Shared<LocalBoxFuture<'static, Result<()>>>,
    tx: Weak<Transaction>,
}

impl Entry {
    pub(super) fn is_from(&self, tx: &Rc<Transaction>) -> bool {
        self.tx.as_ptr() == Rc::as_ptr(tx)
    }
}

/// The buffer of one queue of one database.
#[derive(Default)]
pub(super) struct Buffer {
    name: (Rc<str>, Rc<str>),
    entries: RefCell<Vec<Rc<Entry>>>,
    added: Notifier,
    cancelled: RefCell<Vec<Ended>>,
}

impl Buffer {
    pub(super) fn of<T>(queue: &Queue<T>) -> Rc<Self> {
        let name = (Rc::clone(&queue.connection.core.instance_id), Rc::clone(&queue.name));
        let found = BUFFERS.try_with(|buffers| {
            let mut buffers = buffers.borrow_mut();
            buffers.retain(|buffer| Rc::strong_count(buffer) > 1 || !buffer.entries.borrow().is_empty());
            match buffers.iter().find(|buffer| buffer.name == name) {
                Some(buffer) => Rc::clone(buffer),
                None => Rc::clone(buffers.push_mut(Rc::new(Self { name, ..Self::default() }))),
            }
        });
        // This fails only while the thread exits.
        found.unwrap_or_default()
    }

    pub(super) fn add(&self, row: Row, tx: &Rc<Transaction>) {
        // Weak, so that an entry that is never taken does not keep its broker alive.
        let weak = Rc::downgrade(tx);
        let commit = in_task(async move { weak.upgrade().ok_or_else(Error::closed)?.commit().await });
        let (commit, is_of_dialog) = (commit.boxed_local().shared(), !tx.has_lane_messages());
        self.entries.borrow_mut().push(Rc::new(Entry { row, is_of_dialog, commit, tx: Rc::downgrade(tx) }));
        self.added.notify();
    }

    pub(super) fn find(&self, is_wanted: impl Fn(&Entry) -> bool) -> Option<Rc<Entry>> {
        self.entries.borrow().iter().find(|entry| is_wanted(entry)).cloned()
    }

    pub(super) async fn wait_for(&self, is_wanted: impl Fn(&Entry) -> bool) {
        while self.find(&is_wanted).is_none() {
            // The notifier outlives this borrow, so the result is never an error.
            let _ = self.added.listen().await;
        }
    }

    /// Returns false if another receive has removed the entry first.
    pub(super) fn remove(&self, entry: &Rc<Entry>) -> bool {
        self.entries.borrow_mut().extract_if(.., |other| Rc::ptr_eq(other, entry)).count() > 0
    }

    /// [`in_task`], after the calls of cancelled receives. Those hold their conversations, which this call would skip.
    pub(super) async fn run<T: 'static>(&self, call: impl Future<Output = Result<T, Error>> + 'static) -> Result<T> {
        let cancelled = self.cancelled.borrow().clone();
        platform::drive(join_all(cancelled)).await;
        let (running, ended) = oneshot::channel();
        let _call = RunningCall { buffer: self, ended: ended.shared() };
        in_task(call.inspect(move |_| drop(running))).await
    }
}

/// If it is dropped before its call has ended, the call counts as cancelled.
struct RunningCall<'a> {
    buffer: &'a Buffer,
    ended: Ended,
}

impl Drop for RunningCall<'_> {
    fn drop(&mut self) {
        let mut cancelled = self.buffer.cancelled.borrow_mut();
        cancelled.push(self.ended.clone());
        cancelled.retain(|ended| ended.clone().now_or_never().is_none());
    }
}
