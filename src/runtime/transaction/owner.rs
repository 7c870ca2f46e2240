//! What the owner of a queue needs of the transaction of an attempt.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;

use futures_util::future::{LocalBoxFuture, select};

use super::Transaction;
use crate::base::{Body, Notifier};
use crate::model::Loss;
use crate::rules::turn::SetWaiting;
use crate::store::Mode;
use crate::verbs::receive::Attach;
use crate::work::Verb;

/// How the owner has changed the receives and the commit.
#[derive(Default)]
pub(super) struct Amendments {
    pub(super) attach: Cell<Option<Attach>>,
    pub(super) progressed: Notifier,
    drops_calls: Cell<bool>,
    /// The commit leaves the next row of the same lane for the same reader.
    pub(super) continues_lane: Cell<bool>,
    first: OnceCell<Rc<dyn Verb>>,
    last: OnceCell<Rc<dyn Verb>>,
}

impl Amendments {
    pub(super) fn applied_to(&self, mut verbs: Vec<Rc<dyn Verb>>) -> Vec<Rc<dyn Verb>> {
        if self.drops_calls.get() {
            verbs.truncate(1);
        }
        if let Some(first) = self.first.get() {
            verbs.insert(0, Rc::clone(first));
        }
        verbs.extend(self.last.get().cloned());
        verbs
    }
}

impl Transaction {
    /// Makes its receives read more.
    pub(crate) fn attach(&self, attach: Attach) {
        self.amendments.attach.set(Some(attach));
    }

    /// Resolves when it ends or reports [progress](Self::progress).
    pub(crate) fn next_progress(&self) -> impl Future + Unpin {
        select(self.ended.listen(), self.amendments.progressed.listen())
    }

    /// Makes the commit leave out all calls after the first receive, also those that are still under way.
    pub(crate) fn drop_calls(&self) {
        self.amendments.drops_calls.set(true);
    }

    /// Makes the commit fail if another reader has received the row since, after this one has lost its lock.
    pub(crate) fn require_mark(&self) {
        if self.is_marked() {
            let received = self.cancellable.borrow().clone();
            let check = SetWaiting { reader: self.attempts.reader.get(), received, is_waiting: false, is_marked: true };
            self.amendments.first.get_or_init(|| Rc::new(check));
        }
    }

    /// Rolls back as if its message were cancelled, unless it ends before `wait` does.
    pub(crate) async fn lose_after(&self, wait: LocalBoxFuture<'static, ()>) {
        if self.is_open() {
            select(self.ended.listen(), wait).await;
            self.lose(Loss::Cancelled);
        }
    }

    /// Makes the commit end with a verb that needs no dry run.
    pub(crate) fn end_with(&self, verb: Rc<dyn Verb>, continues_lane: bool) {
        if self.amendments.last.set(verb).is_ok() {
            self.amendments.continues_lane.set(continues_lane);
        }
    }

    /// What the handler has given to [`set_result`](Self::set_result).
    pub(crate) fn take_result(&self) -> Body {
        self.results.take().pop().map_or_else(Body::none, |(_, result)| result)
    }

    /// The mark of an attempt detects tabs that crash, and a power failure may lose it. But a saga decides by it whether to
    /// undo a step.
    pub(super) fn mode_of_mark(&self, queue: &str) -> Mode {
        let is_saga = self.core.catalog().queues.get(queue).is_some_and(|queue| queue.is_saga);
        if is_saga { Mode::ReadWrite } else { Mode::Relaxed }
    }
}
