//! Lets one context at a time work through a backlog whose handlers are quick. Storage is then the limit, and several
//! contexts only outdate each other's caches and ask for each other's locks.
//!
//! A context whose handlers are quick, and that has heard of another one's commits to the queue, asks for the queue's
//! *right of way*, an origin-wide lock. It keeps that while its handlers stay quick. If another context has it, this one
//! yields: its readers take a message only now and then, until the lock is free or the queue is quiet.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, select};
use litemap::LiteMap;

use crate::base::{Notifier, Timer};
use crate::context::locks::{Locks, Sharing};
use crate::runtime::batch::Cancelled;
use crate::runtime::core::Core;
use crate::verbs::ReceiveOptions;
use crate::verbs::receive::{Receive, Span};

/// So many messages decide whether the handlers are quick.
const SAMPLE: u32 = 8;
/// They are if their readers wait this many times as long for the storage.
const QUICK: f64 = 4.0;
/// The same for keeping the right of way. It is lower, because that wait is several times shorter once the others yield.
const STILL_QUICK: f64 = 1.0;
/// Milliseconds between the receives of a reader that yields, in case the other context hangs.
const PAUSE: f64 = 2_000.0;
/// The milliseconds without a commit after which either side takes the backlog to be over.
const QUIET: f64 = 500.0;

/// The state of each queue that has readers here.
pub(crate) type Ways = RefCell<LiteMap<Rc<str>, Rc<Way>>>;

#[derive(Default)]
pub(crate) struct Way {
    /// The number of messages so far, the time in their handlers, and the time spent waiting for them.
    sample: Cell<(u32, f64, f64)>,
    /// Another context has changed the queue since the last check.
    is_shared: Cell<bool>,
    /// This one has handled a message since the last check.
    is_active: Cell<bool>,
    /// Its task asks for the right of way, has it or yields. Dropping this ends the task.
    task: RefCell<Option<oneshot::Sender<()>>>,
    is_yielding: Cell<bool>,
    ended: Notifier,
}

impl Core {
    fn way(&self, queue: &str) -> Option<Rc<Way>> {
        self.ways.borrow().get(queue).cloned()
    }

    /// Another context has changed these queues.
    pub(crate) fn note_other_context(&self, queues: &[Rc<str>]) {
        for way in queues.iter().filter_map(|queue| self.way(queue)) {
            way.is_shared.set(true);
        }
    }

    /// Whether the queue's readers leave its messages to another context.
    pub(crate) fn is_yielding(&self, queue: &str) -> bool {
        self.way(queue).is_some_and(|way| way.is_yielding.get())
    }

    /// Delays a reader's receive while it yields, unless it is cancelled or its transaction has `ended`.
    /// `None`: it has ended already.
    pub(crate) async fn give_way(&self, receive: &Receive, cancelled: Option<&Cancelled>, ended: Option<&Notifier>) {
        if let Receive { queue, options: ReceiveOptions { activated: true, .. }, span: Span::Group, .. } = receive
            && let Some(way) = self.way(queue).filter(|way| way.is_yielding.get() && !receive.names_a_group())
            && let Some(ended) = ended.filter(|_| cancelled.is_none_or(|cancelled| !cancelled()))
        {
            // No queue has this name, so no commit wakes it.
            let given_up = select(self.wake.listen(&"\0".into(), None, cancelled), ended.listen());
            select(select(way.ended.listen(), given_up), self.host.pulse.timer.sleep(PAUSE)).await;
        }
    }

    /// A reader has spent these milliseconds in its handler, and then on its commit. `has_next`: that brought it more.
    pub(crate) fn note_handled(&self, queue: &str, handling: f64, storing: f64, has_next: bool) {
        let Sharing::Locks(locks) = &self.host.sharing else { return };
        let way = self.way(queue).unwrap_or_else(|| Rc::clone(self.ways.borrow_mut().entry(queue.into()).or_default()));
        way.is_active.set(true);
        let (count, handled, stored) = way.sample.take();
        let (count, handled, stored) = (count + 1, handled + handling, stored + storing);
        if has_next && count < SAMPLE {
            return way.sample.set((count, handled, stored));
        }
        let mut task = way.task.borrow_mut();
        let is_contending = task.as_ref().is_some_and(|running| !running.is_canceled());
        let factor = if is_contending { STILL_QUICK } else { QUICK };
        let is_quick = has_next && handled * factor < stored;
        if !is_quick && !way.is_yielding.get() {
            *task = None;
        } else if !is_contending && way.is_shared.take() {
            let (running, stopped) = oneshot::channel();
            *task = Some(running);
            let (locks, timer) = (Rc::clone(locks), Rc::clone(&self.host.pulse.timer));
            let work = Rc::clone(&way).contend(locks, timer, format!("way:{queue}"));
            (self.host.spawn)(select(stopped, work.boxed_local()).map(drop).boxed_local());
        }
    }
}

impl Way {
    async fn contend(self: Rc<Self>, locks: Rc<dyn Locks>, timer: Rc<dyn Timer>, lock: String) {
        if let Some(_right_of_way) = locks.try_lock(&lock).await {
            while self.is_active.take() {
                timer.sleep(QUIET).await;
            }
            return;
        }
        self.is_yielding.set(true);
        let mut released = locks.lock(&lock);
        while let Either::Right(_) = select(&mut released, timer.sleep(QUIET)).await
            && self.is_shared.take()
        {}
        self.is_yielding.set(false);
        self.ended.notify();
    }
}
