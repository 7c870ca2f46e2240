//! The application's transport, and its adapter to the engine's.

use std::future::pending;
use std::rc::{Rc, Weak};

use futures_util::FutureExt;

use super::deliver::{load_types, verdict};
use super::envelope::MessageEnvelope;
use super::results::{AfterRefusal, Reply, SendResult};
use crate::base::ids::text;
use crate::base::{Body, Error, ErrorCode};
use crate::broker::Broker;
use crate::client::body::encode;
use crate::client::connection::Connection;
use crate::client::signals::unless;
use crate::client::time::millis;
use crate::model;
use crate::remote;
use crate::remote::inbound::Verdict;
use crate::remote::transmitter::CALL;
use crate::remote::transport::Refusal;

/// Why a transport could not send. `?` converts any error, and `.into()` a text.
pub type TransportError = Box<dyn std::error::Error>;

/// Carries messages to another broker or a server. It may lose, repeat, delay and reorder them.
///
/// An `async` closure with the signature of [`send`](Self::send) is a transport: see [`Route`](super::Route).
#[expect(async_fn_in_trait, reason = "its futures need not be `Send`")]
pub trait Transport: 'static {
    /// Sends messages of one conversation in their order, and returns a result for each. Messages without a result are
    /// retried, and so are all of them after an error. Calls for different conversations run concurrently.
    ///
    /// The future is dropped after two minutes, when the route is removed, or when the page is frozen.
    async fn send(&self, envelopes: Vec<MessageEnvelope>) -> Result<Vec<SendResult>, TransportError>;
}

impl<F> Transport for F
where
    F: AsyncFn(Vec<MessageEnvelope>) -> Result<Vec<SendResult>, TransportError> + 'static,
{
    async fn send(&self, envelopes: Vec<MessageEnvelope>) -> Result<Vec<SendResult>, TransportError> {
        self(envelopes).await
    }
}

pub(super) struct Adapter<T> {
    pub(super) transport: Rc<T>,
    /// Weak, because the broker owns the adapter.
    pub(super) connection: Weak<Connection>,
}

impl<T: Transport> remote::Transport for Adapter<T> {
    fn send(&self, messages: Vec<remote::MessageEnvelope>, _: model::History) -> remote::Sending {
        let transport = Rc::clone(&self.transport);
        let connection = Weak::clone(&self.connection);
        // The engine's own limit is in real time.
        let limit = match connection.upgrade() {
            Some(connection) if connection.test_clock.is_some() => connection.core.host.timer.sleep(CALL),
            _ => pending().boxed_local(),
        };
        async move {
            let results = unless(limit, send(&*transport, &messages)).await;
            let results = results.unwrap_or_else(|| Err("The transport has not answered in time.".into()));
            let results = results.map_err(|error| Error::new(ErrorCode::RemoteError, error.to_string()))?;
            let connection = connection.upgrade().ok_or_else(Error::closed)?;
            let replies = results.iter().filter_map(|result| match result {
                SendResult::Acknowledged { reply, .. } => Some(reply.as_ref()?.message_type.clone()),
                _ => None,
            });
            let types: Vec<_> = replies.collect();
            // If this fails, the verdict on a reply of an unknown type says so.
            let _ = connection.run(async move |broker| load_types(broker, &types).await).await;
            Ok((results.into_iter().map(|result| for_engine(&connection, result)).collect(), model::Report::default()))
        }
        .boxed_local()
    }
}

/// Sends the messages before the first that can't be encoded. That one is refused when it comes first.
async fn send(
    transport: &impl Transport,
    messages: &[remote::MessageEnvelope],
) -> Result<Vec<SendResult>, TransportError> {
    let mut envelopes = Vec::new();
    for message in messages {
        match MessageEnvelope::new(message) {
            Ok(envelope) => envelopes.push(envelope),
            Err(problem) if envelopes.is_empty() => {
                let description = format!("The body can't be sent: {problem}.");
                return Ok(vec![SendResult::Refused { code: 0, description, then: AfterRefusal::End }]);
            }
            Err(_) => break,
        }
    }
    let count = envelopes.len();
    let mut results = transport.send(envelopes).await?;
    results.truncate(count);
    Ok(results)
}

fn for_engine(broker: &Broker, result: SendResult) -> remote::SendResult {
    match result {
        SendResult::Acknowledged { up_to, from_broker, reply } => remote::SendResult::Acknowledged {
            up_to,
            from_broker: from_broker.map(Into::into),
            reply: reply.map(|reply| checked_reply(broker, reply)),
        },
        SendResult::Accepted { retry_after } => remote::SendResult::Accepted(retry_after.map_or(60_000.0, millis)),
        SendResult::Retry { after, reason } => {
            remote::SendResult::Retry { after: after.map(millis), reason: reason.into() }
        }
        SendResult::Refused { code, description, then } => {
            let ends = then == AfterRefusal::End;
            // A server may have stored its refusal under the key that it got.
            let headers = vec![(model::RETRY_KEY, text(broker.core.host.ids.uuid()))];
            let refusal = Refusal { code: code.into(), description: description.into(), ends, headers };
            if then == AfterRefusal::Hold {
                remote::SendResult::Held(refusal)
            } else {
                remote::SendResult::Refused(refusal)
            }
        }
    }
}

fn checked_reply(broker: &Broker, Reply { message_type, body }: Reply) -> remote::Reply {
    let (body, verdict) = match body.as_ref().map_or(Ok(Body::none()), encode) {
        Ok(body) => {
            let verdict = verdict(broker, &message_type, &body);
            (body, verdict)
        }
        Err(error) => (Body::none(), Verdict::Invalid(error.to_string().into())),
    };
    let problem = match verdict {
        Verdict::Fine => None,
        Verdict::Invalid(problem) | Verdict::Unchecked(problem) => Some(problem),
    };
    remote::Reply { message_type: message_type.into(), body, problem }
}
