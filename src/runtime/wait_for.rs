//! WAITFOR: a reader that found nothing sleeps until something may have come.

use std::cell::RefCell;
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use futures_util::future::select_all;

use crate::base::Result;
use crate::runtime::batch::{Cancelled, aborted};
use crate::runtime::core::Core;
use crate::verbs::{MaybeNothing, Wait};

/// How often a waiting reader checks anyway, in milliseconds, because a notification may be lost.
const POLL: f64 = 15_000.0;

/// Wakes waiting readers when a commit of any context touches their queue.
#[derive(Debug, Default)]
pub(crate) struct QueueNotifier(RefCell<Vec<(Rc<str>, oneshot::Sender<()>)>>);

impl QueueNotifier {
    /// Resolves when a queue is touched; "": any queue.
    pub(crate) fn listen(&self, queue: &Rc<str>) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        let mut listeners = self.0.borrow_mut();
        listeners.retain(|(_, listener)| !listener.is_canceled());
        listeners.push((Rc::clone(queue), sender));
        receiver
    }

    pub(crate) fn notify(&self, queues: &[Rc<str>]) {
        self.wake(&|queue| queue.is_empty() || queues.contains(queue));
    }

    pub(crate) fn notify_all(&self) {
        self.wake(&|_| true);
    }

    fn wake(&self, is_meant: &dyn Fn(&Rc<str>) -> bool) {
        let (woken, others) = self.0.take().into_iter().partition(|(queue, _)| is_meant(queue));
        self.0.replace(others);
        let woken: Vec<(Rc<str>, oneshot::Sender<()>)> = woken;
        for (_, listener) in woken {
            _ = listener.send(());
        }
    }
}

/// Runs `attempt` until it finds something or times out. Between attempts it sleeps, without a storage transaction,
/// until a commit touches the queue, this context releases a group, or the first group that it skipped is free. It
/// queues for that group's lock itself, so a rollback or crash in another context wakes it too.
pub(crate) async fn wait_for<T: MaybeNothing>(
    core: &Rc<Core>,
    call: u64,
    wait: &Wait,
    cancelled: Option<&Cancelled>,
    mut attempt: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let mut deadline = None;
    let mut is_over = wait.timeout <= 0.0;
    loop {
        // Listen before the attempt, so that nothing in between is missed.
        let (woken, released) = (core.wake.listen(&wait.queue), core.locks.released());
        let found = attempt().await?;
        core.watch_holders(call);
        if is_over || !found.is_nothing() {
            return Ok(found);
        }
        if cancelled.is_some_and(|cancelled| cancelled()) {
            return Err(aborted());
        }
        let elsewhere = core.locks.passed_elsewhere(call);
        core.locks.finish(call);
        let deadline = deadline.get_or_insert_with(|| core.host.timer.sleep(wait.timeout));
        let mut wakers: Vec<LocalBoxFuture<'_, bool>> = vec![
            deadline.map(|()| true).boxed_local(),
            woken.map(|_| false).boxed_local(),
            released.map(|_| false).boxed_local(),
            core.host.timer.sleep(POLL).map(|()| false).boxed_local(),
        ];
        if let Some(group) = &elsewhere {
            wakers.push(core.locks.wait(group, call).map(|()| false).boxed_local());
        }
        // One more attempt follows the deadline: a message may have come in time, with a late or lost notification.
        is_over = select_all(wakers).await.0;
    }
}
