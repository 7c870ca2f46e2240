//! What the tasks of a client wait for.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{Either, select};

use super::error::ClientError;
use super::failure::FailureSink;
use crate::base::{ErrorCode, Notifier};
use crate::runtime::wait_for::QueueNotifier;

/// A flag that is set once.
#[derive(Debug, Default)]
pub(super) struct Latch {
    is_set: Cell<bool>,
    notifier: Notifier,
}

impl Latch {
    pub(super) fn set(&self) {
        self.is_set.set(true);
        self.notifier.notify();
    }

    pub(super) fn is_set(&self) -> bool {
        self.is_set.get()
    }

    pub(super) async fn wait(&self) {
        if !self.is_set() {
            // The notifier outlives this borrow, so the result is never an error.
            let _ = self.notifier.listen().await;
        }
    }
}

/// Awaits `work`, or drops it if `interruption` resolves first.
pub(super) async fn unless<T>(interruption: impl Future, work: impl Future<Output = T>) -> Option<T> {
    match select(pin!(interruption), pin!(work)).await {
        Either::Left(_) => None,
        Either::Right((output, _)) => Some(output),
    }
}

/// What the engine and other contexts tell a client.
pub(super) struct Signals {
    pub(super) changes: QueueNotifier,
    pub(super) closed: Latch,
    pub(super) failures: Rc<FailureSink>,
    on_error: Box<dyn Fn(ClientError)>,
}

impl Signals {
    pub(super) fn new(on_error: impl Fn(ClientError) + 'static) -> Self {
        Self {
            changes: QueueNotifier::default(),
            closed: Latch::default(),
            failures: Rc::default(),
            on_error: Box::new(on_error),
        }
    }

    /// A commit has changed these queues. Its subjects include the queues of its delayed messages.
    pub(super) fn changed(&self, queues: &[Rc<str>], subjects: Option<&[Rc<str>]>, has_delayed: bool) {
        match subjects {
            None if has_delayed => self.changes.notify_all(),
            Some(names) if has_delayed => self.changes.notify(&[queues, names].concat(), subjects),
            _ => self.changes.notify(queues, subjects),
        }
    }

    pub(super) fn critical(&self, source: &str, code: Option<&str>, message: &str) {
        let code = code.and_then(ErrorCode::named).unwrap_or(ErrorCode::StorageUnavailable);
        self.report(ClientError::new(code, message).during(source));
    }

    pub(super) fn report(&self, error: ClientError) {
        (self.on_error)(error);
    }

    pub(super) fn close(&self) {
        self.closed.set();
        self.failures.close();
        self.changes.notify_all();
    }
}
