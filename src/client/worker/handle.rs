//! [`Worker`]: the handle of a running activation.

use std::cell::OnceCell;
use std::fmt;
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::{FutureExt, StreamExt};

use super::caller::{Caller, Control, RowHandler};
use crate::activation::{Activation, Settings};
use crate::base::ErrorCode;
use crate::client::connection::{Connection, SharedTask};
use crate::client::error::{ClientError, Result};
use crate::client::handler::RetryPolicy;
use crate::client::platform;
use crate::client::signals::unless;
use crate::model::RowFilter;
use crate::model::message::count;
use crate::rules::resume::Resume;
use crate::runtime::view::Query;
use crate::views::queues::Count;

/// Handles the messages of a queue in the background. Several tabs may run one for the same queue: each message goes to
/// one of them, and a key's order holds.
///
/// Dropping the last clone stops the worker at once. The futures of running handlers are dropped, and their messages stay
/// in the queue. If the queue is dropped, the worker reports a critical error and stops.
///
/// If a handler panics in a browser, the worker stops, and the message's key stays locked until the page is reloaded. That
/// counts as an attempt that never ended.
///
/// It runs the same loop as JavaScript's `activate`, with `give_up` for `UnrecoverableError` and `retry_later` for
/// `RetryLater`. Only [`give_up`](crate::client::HandlerError::give_up) differs: it also fails a message under `RetryForever`.
#[derive(Clone)]
#[must_use = "dropping a worker stops it: keep it, or call `detach`"]
pub struct Worker(Rc<Running>);

struct Running {
    connection: Rc<Connection>,
    queue: Rc<str>,
    activation: Rc<Activation>,
    control: Rc<Control>,
    finished: SharedTask<Result<()>>,
}

/// What a worker has done until the end of its [`drain`](Worker::drain).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Drained {
    /// The messages that are done.
    pub handled: u64,
    /// How often a message has failed, or was left to wait for a retry.
    pub failed: u64,
    /// The messages that are still in the queue, apart from delayed ones.
    pub remaining: u64,
}

impl Worker {
    /// `timeout` is that of each call of `handler`, in milliseconds.
    pub(in crate::client) fn start(
        connection: &Rc<Connection>,
        settings: Settings,
        timeout: f64,
        handler: RowHandler,
    ) -> Self {
        let connection = Rc::clone(connection);
        let control = Rc::<Control>::default();
        let queue = Rc::clone(&settings.queue);
        let policy = Rc::new(RetryPolicy {
            broker: Rc::clone(&connection.core.host.name),
            queue: Rc::clone(&queue),
            policy: settings.policy.clone(),
            backoffs: OnceCell::new(),
        });
        let caller = Caller {
            connection: Rc::clone(&connection),
            policy: Rc::clone(&policy),
            timeout,
            handler,
            control: Rc::clone(&control),
        };
        // A test can name the time of each retry.
        let random: fn() -> f64 = if connection.test_clock.is_some() { || 0.0 } else { platform::random };
        let activation = Activation::new(connection.clone(), settings, Box::new(caller), random);
        policy.backoffs.get_or_init(|| Rc::downgrade(&activation.backoffs));
        let (finish, finished) = oneshot::channel();
        let running = run(Rc::clone(&connection), Rc::clone(&activation), Rc::clone(&control));
        platform::start(async move { drop(finish.send(running.await)) }.boxed_local());
        Self(Rc::new(Running { connection, queue, activation, control, finished: finished.shared() }))
    }

    /// Waits until no message is ready and no handler of the queue runs, in any tab, or until the worker has stopped.
    /// Messages that are delayed, on hold or waiting for a retry do not count.
    ///
    /// # Errors
    /// `InvalidState` in one of its own handlers, which would wait for itself; `QueueNotFound` if the queue was dropped.
    pub async fn idle(&self) -> Result<()> {
        self.refuse_handler("idle")?;
        match platform::drive(self.0.activation.idle(false)).await {
            Ok(()) => Ok(()),
            Err(_) => self.finished().await,
        }
    }

    /// Handles the messages that are ready, and then stops. It waits for no retry and no delayed message.
    ///
    /// # Errors
    /// As [`idle`](Self::idle).
    pub async fn drain(self) -> Result<Drained> {
        self.refuse_handler("drain")?;
        let Running { connection, queue, activation, .. } = &*self.0;
        activation.drain();
        self.finished().await?;
        let queue = Rc::clone(queue);
        let ready = RowFilter { status: Some(vec![1.0]), ..RowFilter::default() };
        let remaining = connection.run(async move |broker| broker.see(Count(queue, (&ready).into())).await).await?;
        Ok(Drained { handled: count(activation.handled.get()), failed: count(activation.failed.get()), remaining })
    }

    /// Takes no more messages, and waits until the running handlers have finished and committed. In one of its own
    /// handlers it returns at once, and the worker stops after them.
    pub async fn stop(self) {
        self.0.activation.stop();
        if self.0.control.is_in_handler.get() {
            return self.detach();
        }
        // An error has been reported as critical.
        let _ = self.finished().await;
    }

    /// Lets the worker run until the page or the [client closes](crate::client::Client::close).
    pub fn detach(self) {
        platform::spawn(async move { drop(self.0.finished.clone().await) }.boxed_local());
    }

    async fn finished(&self) -> Result<()> {
        platform::drive(self.0.finished.clone()).await.unwrap_or(Ok(()))
    }

    fn refuse_handler(&self, method: &str) -> Result<()> {
        if !self.0.control.is_in_handler.get() {
            return Ok(());
        }
        let text = format!(
            "`{method}` waits for the worker's handlers, so one of them can't await it. Await it outside the handler."
        );
        Err(ClientError::new(ErrorCode::InvalidState, text))
    }
}

/// Runs the activation. Meanwhile it ends the waits of messages when a retry may succeed, and stops when the client closes.
async fn run(connection: Rc<Connection>, activation: Rc<Activation>, control: Rc<Control>) -> Result<()> {
    let resume = async |()| {
        // If this fails, the messages are retried at their own times.
        let _ = connection.run(async |broker| broker.end_waits(Resume::All { failed_in: Vec::new() }).await).await;
    };
    let follow_events = async {
        unless(connection.signals.closed.wait(), platform::resumes().for_each(resume)).await;
        activation.stop();
        control.aborted.set();
        std::future::pending::<()>().await;
    };
    let result = unless(follow_events, Rc::clone(&activation).run()).await.unwrap_or(Ok(())).map_err(ClientError::from);
    if let Err(error) = &result
        && !connection.is_closed()
    {
        connection.signals.report(error.clone().during("recovery"));
    }
    result
}

impl Drop for Running {
    fn drop(&mut self) {
        self.activation.stop();
        self.control.aborted.set();
    }
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Worker").field(&self.0.queue).finish()
    }
}
