//! Calls a worker's handler for the engine's activation.

use std::any::Any;
use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{LocalBoxFuture, poll_fn, poll_immediate, ready};

use crate::activation::{Call, Evidence, Handled, Handler, Stored, Verdict};
use crate::base::{Body, Error, Value};
use crate::client::connection::Connection;
use crate::client::error::Result;
use crate::client::handler::{HandlerError, RetryPolicy, catch_panic};
use crate::client::message::Row;
use crate::client::platform;
use crate::client::signals::{Latch, unless};
use crate::client::transaction::Transaction;

/// `Ok` holds the handler's result, or why that can't be serialized.
type Output = Result<Result<Body>, HandlerError>;
/// That of a saga gets a `saga::Task`.
pub(in crate::client) type RowHandler =
    Box<dyn for<'a> Fn(&'a [Row], Option<&'a dyn Any>, &'a Transaction) -> LocalBoxFuture<'a, Output>>;

/// What a worker's handle shares with its calls.
#[derive(Default)]
pub(super) struct Control {
    /// Running handlers are dropped.
    pub(super) aborted: Latch,
    /// A handler's future is being polled.
    pub(super) is_in_handler: Cell<bool>,
}

pub(super) struct Caller {
    pub(super) connection: Rc<Connection>,
    pub(super) policy: Rc<RetryPolicy>,
    pub(super) timeout: f64,
    pub(super) handler: RowHandler,
    pub(super) control: Rc<Control>,
}

impl Handler for Caller {
    fn handle<'a>(
        &'a self,
        call: &'a Call,
        task: Option<&'a dyn Any>,
        poison: Option<&'static str>,
    ) -> LocalBoxFuture<'a, Handled> {
        Box::pin(async move {
            let tx = Transaction::lend(&self.connection, &call.tx, &self.policy);
            let messages = Row::all(&call.rows);
            let lost = Rc::<Latch>::default();
            let on_lost = Rc::clone(&lost);
            call.tx.on_lost(move |_| on_lost.set());
            let interrupted = unless(self.control.aborted.wait(), lost.wait());
            let mut evidence = Evidence { is_offline: platform::is_offline(), ..Evidence::default() };
            let output = match poison {
                Some(text) => Some(Err(HandlerError::poison(text))),
                None => unless(interrupted, self.call(&messages, task, &tx, call.is_announced)).await,
            };
            evidence.is_offline |= platform::is_offline();
            let result = match output {
                None => Verdict::Interrupted(None),
                Some(Ok(result)) => {
                    self.keep(result, &messages, &tx);
                    Verdict::Done(tx.failures.take())
                }
                Some(Err(error)) if let Some(unknown) = error.unknown() => Verdict::Skipped(unknown),
                Some(Err(error)) => {
                    let first = messages.first().map(|row| Rc::clone(&row.stored.message_id)).unwrap_or_default();
                    let failed = self.policy.failed(first, &error);
                    evidence.assessment = failed.assessment.clone();
                    Verdict::Failed(Box::new(failed))
                }
            };
            Handled { result, evidence, context: Value::undefined() }
        })
    }

    fn ended(&self, _: &Value, stored: Stored, _: Option<&Error>) -> LocalBoxFuture<'static, ()> {
        if stored == Stored::Nothing {
            self.connection.announce(&self.policy.queue, &[]);
        }
        Box::pin(ready(()))
    }
}

impl Caller {
    async fn call(&self, messages: &[Row], task: Option<&dyn Any>, tx: &Transaction, is_announced: bool) -> Output {
        let mut handling = pin!(catch_panic((self.handler)(messages, task, tx)));
        let mut handling = poll_fn(|context| {
            self.control.is_in_handler.set(true);
            let poll = self.connection.refusals.during(|| handling.as_mut().poll(context));
            self.control.is_in_handler.set(false);
            poll
        });
        if let Some(handled) = poll_immediate(&mut handling).await {
            return handled;
        }
        if !is_announced {
            self.connection.announce(&self.policy.queue, messages);
        }
        let timeout = self.timeout;
        let handled = unless(self.connection.timeout(timeout), handling).await;
        handled.unwrap_or_else(|| Err(format!("The handler took longer than `handler_timeout`, {timeout} ms.").into()))
    }

    /// Puts a result into the outcomes of the messages. The work is done, so it is not repeated for the sake of its result.
    fn keep(&self, result: Result<Body>, messages: &[Row], tx: &Transaction) {
        let set = |body: Body| -> Result<()> {
            for message in messages {
                tx.engine.set_result(&message.stored.message_id, body.clone())?;
            }
            Ok(())
        };
        if let Err(error) = result.and_then(set) {
            self.connection.signals.report(error);
        }
    }
}
