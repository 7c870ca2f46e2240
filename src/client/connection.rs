//! The open broker that all handles of a client share.

use std::fmt;
use std::ops::Deref;
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared};

use super::error::Result;
use super::message::Row;
use super::platform;
use super::refusals::Refusals;
use super::signals::Signals;
use super::testing::TestClock;
use crate::base::Error;
use crate::broker::Broker;
use crate::model::Notification;

/// How often a waiting task checks anyway, in milliseconds, because a notification can be lost.
pub(super) const RECHECK: f64 = 15_000.0;

/// Dropping it closes the broker.
pub(super) struct Connection {
    pub(super) broker: Rc<platform::OpenBroker>,
    pub(super) signals: Rc<Signals>,
    pub(super) test_clock: Option<TestClock>,
    pub(super) refusals: Refusals,
    #[cfg(target_arch = "wasm32")]
    pub(super) relay: Rc<crate::outbox::Relay>,
}

impl Connection {
    /// Calls the engine: see [`in_task`].
    pub(super) async fn run<T: 'static>(
        self: &Rc<Self>,
        call: impl AsyncFnOnce(&Broker) -> Result<T, Error> + 'static,
    ) -> Result<T> {
        let this = Rc::clone(self);
        in_task(async move { call(&this).await }).await
    }

    /// Sleeps in real time, whatever clock the client has.
    pub(super) fn sleep(&self, millis: f64) -> LocalBoxFuture<'static, ()> {
        self.core.host.pulse.timer.sleep(millis)
    }

    /// Sleeps for a handler's time limit, by the client's clock.
    pub(super) fn timeout(&self, millis: f64) -> LocalBoxFuture<'static, ()> {
        self.core.host.timer.limit(millis)
    }

    /// Tells the live lists of all contexts about a change that no commit announces: of these rows, or else of any.
    pub(super) fn announce(&self, queue: &Rc<str>, rows: &[Row]) {
        let mut notification = Notification::default();
        notification.touch(queue);
        for stored in rows.iter().map(|row| &row.stored) {
            for subject in stored.key.iter().chain([&stored.conversation_handle, &stored.conversation_group_id]) {
                notification.subjects.add(subject);
            }
        }
        self.core.announce(&notification);
    }
}

/// Runs a call in a task of its own. The engine's futures must run to their end, and an application may drop any future
/// or stop polling it.
pub(super) async fn in_task<T: 'static>(call: impl Future<Output = Result<T, Error>> + 'static) -> Result<T> {
    let result = platform::drive(async { spawn_with_result(call).await });
    Ok(result.await.unwrap_or_else(|_| Err(Error::closed()))?)
}

/// The result of a task, for any number of waiters.
pub(super) type SharedTask<T> = Shared<oneshot::Receiver<T>>;

pub(super) fn shared_task<T: Clone + 'static>(task: impl Future<Output = T> + 'static) -> SharedTask<T> {
    spawn_with_result(task).shared()
}

fn spawn_with_result<T: 'static>(task: impl Future<Output = T> + 'static) -> oneshot::Receiver<T> {
    let (sender, result) = oneshot::channel();
    platform::spawn(async move { drop(sender.send(task.await)) }.boxed_local());
    result
}

impl Deref for Connection {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.broker
    }
}

/// By identity. UI frameworks compare the handles that they get as properties.
impl PartialEq for Connection {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Connection {}

impl Drop for Connection {
    fn drop(&mut self) {
        let broker = Rc::clone(&self.broker);
        platform::spawn(async move { broker.close().await }.boxed_local());
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.core.host.name.fmt(f)
    }
}
