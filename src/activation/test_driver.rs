//! An untyped activation, for the simulation.

use std::any::Any;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use super::health::first_id;
use super::{Activation, Call, Evidence, Failed, Handled, Handler, Policy, Settings, Stored, Verdict};
use crate::base::{Error, Result, Value};
use crate::broker::Broker;
use crate::model::{Assessment, Failure, FailureKind, Report, Thrown};
use crate::runtime::transaction::Transaction;

/// What a test's activation calls, each time with the body of one message.
pub trait TestHandler {
    /// False: the attempt has failed.
    fn handle(&self, body: Value, tx: Rc<Transaction>) -> LocalBoxFuture<'static, bool>;

    /// The transaction of a call is over.
    fn ended(&self, body: Value, is_committed: bool);
}

/// The readers of a queue, with the default settings.
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct TestActivation(Rc<Activation>);

impl TestActivation {
    /// [`Self::work`] starts it.
    pub fn new(broker: Rc<Broker>, queue: &str, max_readers: u32, handler: Box<dyn TestHandler>) -> Self {
        let settings = Settings {
            queue: queue.into(),
            max_readers,
            top: 1,
            across_keys: false,
            policy: Policy::default(),
            is_replay: false,
            owner: None,
        };
        Self(Activation::new(Rc::new(broker), settings, Box::new(Caller(queue.into(), handler)), || 0.5))
    }

    /// Handles messages until it is stopped.
    pub async fn work(&self) -> Result<()> {
        Rc::clone(&self.0).run().await
    }

    /// Takes no more messages.
    pub fn stop(&self) {
        self.0.stop();
    }
}

struct Caller(Rc<str>, Box<dyn TestHandler>);

impl Handler for Caller {
    fn handle<'a>(
        &'a self,
        call: &'a Call,
        _task: Option<&'a dyn Any>,
        poison: Option<&'static str>,
    ) -> LocalBoxFuture<'a, Handled> {
        Box::pin(async move {
            let body = call.rows.first().map(|rows| rows.bodies.item(0)).unwrap_or_default();
            let result = if poison.is_none() && self.1.handle(body.clone(), Rc::clone(&call.tx)).await {
                Verdict::Done(Vec::new())
            } else {
                let failure = Failure {
                    kind: if poison.is_some() { FailureKind::Unrecoverable } else { FailureKind::Ordinary },
                    error: Thrown { name: "Error".into(), message: poison.unwrap_or("It failed.").into(), code: None },
                    message_id: first_id(&call.rows),
                    queue: Rc::clone(&self.0),
                    stack: "".into(),
                    endpoint: "".into(),
                };
                let failed =
                    Failed { failure, report: Report::default(), assessment: Assessment::default(), policy: None };
                Verdict::Failed(Box::new(failed))
            };
            Handled { result, evidence: Evidence::default(), context: body }
        })
    }

    fn ended(&self, context: &Value, stored: Stored, _refusal: Option<&Error>) -> LocalBoxFuture<'static, ()> {
        if !context.is_undefined() {
            self.1.ended(context.clone(), stored == Stored::Commit);
        }
        Box::pin(async {})
    }
}
