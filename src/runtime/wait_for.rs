//! WAITFOR: a reader that found nothing sleeps until something may have come.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, select_all};

use crate::base::{Notifier, Result};
use crate::runtime::batch::{Cancelled, aborted};
use crate::runtime::core::Core;
use crate::work::{Ran, Then, Wait};

/// How often a waiting reader checks anyway, in milliseconds, because a notification may be lost.
const POLL: f64 = 15_000.0;

/// Wakes waiting readers when a commit of any context concerns them.
#[derive(Default)]
pub(crate) struct QueueNotifier(RefCell<Vec<Listener>>);

struct Listener {
    queue: Rc<str>,
    subject: Option<Rc<str>>,
    /// Weak, because it holds the caller's signal, and a listener outlives its call.
    cancelled: Option<Weak<dyn Fn() -> bool>>,
    sender: oneshot::Sender<()>,
}

impl QueueNotifier {
    /// Resolves when a queue is touched; "": any queue. With a subject, only if that may have changed.
    pub(crate) fn listen(
        &self,
        queue: &Rc<str>,
        subject: Option<Rc<str>>,
        cancelled: Option<&Cancelled>,
    ) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        let mut listeners = self.0.borrow_mut();
        listeners.retain(|listener| !listener.sender.is_canceled());
        listeners.push(Listener { queue: Rc::clone(queue), subject, cancelled: cancelled.map(Rc::downgrade), sender });
        receiver
    }

    pub(crate) fn notify(&self, queues: &[Rc<str>], subjects: Option<&[Rc<str>]>) {
        let is_commit = !queues.is_empty() || subjects.is_some();
        self.wake(&|Listener { queue, subject, .. }| {
            (queues.contains(queue) || (queue.is_empty() && is_commit))
                && subject.as_ref().zip(subjects).is_none_or(|(subject, subjects)| subjects.contains(subject))
        });
    }

    pub(crate) fn notify_cancelled(&self) {
        self.wake(&|listener| listener.cancelled.as_ref().and_then(Weak::upgrade).is_some_and(|cancelled| cancelled()));
    }

    pub(crate) fn notify_all(&self) {
        self.wake(&|_| true);
    }

    fn wake(&self, is_meant: &dyn Fn(&Listener) -> bool) {
        for listener in self.0.take() {
            if is_meant(&listener) {
                _ = listener.sender.send(());
            } else {
                self.0.borrow_mut().push(listener);
            }
        }
    }
}

/// Runs `attempt` until it finds something or times out. Between attempts it sleeps, without a storage transaction,
/// until a commit concerns it, a group that it skipped is free, or its transaction has `ended`.
pub(crate) async fn wait_for(
    core: &Rc<Core>,
    call: u64,
    wait: &Wait,
    cancelled: Option<&Cancelled>,
    ended: Option<&Notifier>,
    mut attempt: impl AsyncFnMut() -> Result<Ran>,
) -> Result<Ran> {
    let mut deadline = None;
    let mut is_over = wait.timeout <= 0.0;
    loop {
        // Listen before the attempt, so that nothing in between is missed.
        let woken = core.wake.listen(&wait.queue, wait.subject.clone(), cancelled);
        let (ended, wakes) = (ended.map(Notifier::listen), core.locks.wakes());
        let found = attempt().await?;
        core.watch_holders(call);
        if is_over || !matches!(found.then, Then::Wait) {
            return Ok(found);
        }
        if cancelled.is_some_and(|cancelled| cancelled()) {
            return Err(aborted());
        }
        let released = core.locks.released(call, wakes);
        let deadline = deadline.get_or_insert_with(|| core.host.timer.sleep(wait.timeout));
        let mut wakers: Vec<LocalBoxFuture<'_, bool>> = vec![
            deadline.map(|()| true).boxed_local(),
            woken.map(|_| false).boxed_local(),
            released.map(|()| false).boxed_local(),
            core.host.timer.sleep(POLL).map(|()| false).boxed_local(),
        ];
        wakers.extend(ended.map(|ended| ended.map(|_| false).boxed_local()));
        // One more attempt follows the deadline: a message may have come in time, with a late or lost notification.
        is_over = select_all(wakers).await.0;
    }
}
