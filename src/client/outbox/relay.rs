//! The task of an outbox: runs a pass whenever something is staged, a full queue changes, or the poll is due.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::future::{OptionFuture, select_all};
use web_sys::BroadcastChannel;

use super::pass::{Left, Pass, Progress, Stop};
use super::record::CHANNEL;
use super::source::Source;
use crate::base::browser::{Listener, close};
use crate::base::{Error, ErrorCode, Notifier};
use crate::client::connection::{Connection, shared_task};
use crate::client::error::{ClientError, Result};
use crate::client::signals::unless;

/// Milliseconds between passes. They find the records of a tab that has died, and retry after a failure.
const POLL: f64 = 5_000.0;
/// Milliseconds for which a call waits for a pass. The application's transaction or upgrade may be waiting for that very call.
const CATCH_UP: f64 = 2_000.0;

pub(super) struct Relay {
    pub(super) connection: Rc<Connection>,
    pub(super) database: String,
    pub(super) store: String,
    wake: Rc<Notifier>,
    is_finishing: Cell<bool>,
    /// The calls of `idle` since the last pass began.
    waiters: RefCell<Vec<oneshot::Sender<Result<()>>>>,
    /// Dropped at the end of the next pass, if calls wait for that.
    next_pass: RefCell<Option<oneshot::Sender<()>>>,
}

impl Relay {
    pub(super) fn new(connection: Rc<Connection>, database: String, store: String) -> Self {
        let (wake, is_finishing, waiters, next_pass) = Default::default();
        Self { connection, database, store, wake, is_finishing, waiters, next_pass }
    }

    /// Asks for a pass, which [`Connection::run_after_staged`] waits for.
    pub(super) fn catch_up(&self) {
        self.next_pass.borrow_mut().get_or_insert_with(|| {
            let (end, ended) = oneshot::channel();
            let earlier = OptionFuture::from(self.connection.caught_up.take());
            let limit = self.connection.sleep(CATCH_UP);
            self.connection.caught_up.replace(Some(shared_task(async {
                unless(limit, ended).await;
                earlier.await;
            })));
            end
        });
        self.wake.notify();
    }

    /// Makes the next pass the last.
    pub(super) fn finish(&self) {
        self.is_finishing.set(true);
        self.wake.notify();
    }

    pub(super) async fn idle(&self) -> Result<()> {
        let (waiter, result) = oneshot::channel();
        self.waiters.borrow_mut().push(waiter);
        self.wake.notify();
        let result = unless(self.connection.signals.closed.wait(), result).await;
        result.and_then(Result::ok).unwrap_or_else(|| Err(Error::closed().into()))
    }

    pub(super) async fn run(self: Rc<Self>) {
        let signals = &self.connection.signals;
        let _listeners = listen_to_javascript(&self.wake);
        let mut progress = Progress::default();
        let mut blocked: Vec<Rc<str>> = Vec::new();
        let mut reported = None;
        while !signals.closed.is_set() {
            let is_last = self.is_finishing.get();
            let waiters = self.waiters.take();
            let end = self.next_pass.take();
            let changes = blocked.iter().map(|queue| signals.changes.listen(queue, None, None));
            let woken = select_all(changes.chain([self.wake.listen()]));
            let (queues, error) = match self.pass(&mut progress).await {
                Ok(Left { queues, error, .. }) => (queues, error),
                Err(error) => (Vec::new(), Some(error)),
            };
            drop(end);
            if let Some(error) = &error
                && reported.as_ref() != Some(error)
            {
                self.report(error.clone());
            }
            for waiter in waiters {
                if error.is_none() && !queues.is_empty() {
                    self.waiters.borrow_mut().push(waiter);
                } else {
                    // The caller may have stopped waiting.
                    let _ = waiter.send(error.clone().map_or(Ok(()), Err));
                }
            }
            reported = error;
            // Nothing has listened to such a queue during the pass, so it may have room already.
            let is_newly_blocked = queues.iter().any(|queue| !blocked.contains(queue));
            blocked = queues;
            if is_last {
                return;
            }
            if !is_newly_blocked {
                unless(signals.closed.wait(), unless(woken, self.connection.sleep(POLL))).await;
            }
        }
    }

    async fn pass(&self, progress: &mut Progress) -> Result<Left> {
        // As `JSON.stringify` writes it, so that JavaScript's relays share the checkpoint.
        let name = serde_json::json!([self.database, self.store]).to_string().into();
        loop {
            let Some(source) = Source::open(&self.database, &self.store).await? else { return Ok(Left::default()) };
            let had_seen_foreign = progress.has_seen_foreign;
            let pass = Pass { broker: &self.connection, name: &name, source: &source, progress, left: Left::default() };
            let result = pass.run().await;
            if progress.has_seen_foreign && !had_seen_foreign {
                let text =
                    format!("The store {:?} has values that are not staged messages. They stay there.", self.store);
                self.report(ClientError::new(ErrorCode::InvalidArgument, text));
            }
            match result {
                Ok(left) => return Ok(left),
                Err(Stop::Failed(error)) if !source.has_given_way() => return Err(error),
                Err(_) => {}
            }
        }
    }

    fn report(&self, error: ClientError) {
        if !self.connection.signals.closed.is_set() {
            self.connection.signals.report(error.during("relay"));
        }
    }
}

/// JavaScript's `stage` announces its records on a channel. That is closed while the page is in the back/forward cache,
/// because a message would evict it.
fn listen_to_javascript(wake: &Rc<Notifier>) -> [Option<Listener>; 2] {
    let channel = Rc::new(Cell::new(Channel::open(wake)));
    let hidden = Rc::clone(&channel);
    let wake = Rc::clone(wake);
    [
        Listener::new(js_sys::global().into(), "pagehide", move |_| hidden.set(None)),
        Listener::new(js_sys::global().into(), "pageshow", move |_| channel.set(Channel::open(&wake))),
    ]
}

struct Channel {
    channel: BroadcastChannel,
    _listener: Option<Listener>,
}

impl Channel {
    /// `None` in a sandbox that refuses channels.
    fn open(wake: &Rc<Notifier>) -> Option<Self> {
        let channel = BroadcastChannel::new(CHANNEL).ok()?;
        let wake = Rc::clone(wake);
        let listener = Listener::new(channel.clone().into(), "message", move |_| wake.notify());
        Some(Self { channel, _listener: listener })
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        close(&self.channel);
    }
}
