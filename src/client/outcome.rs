//! How messages have ended.

use std::rc::Rc;
use std::time::SystemTime;

use futures_util::FutureExt;
use futures_util::future::{Either, select};
use serde::de::DeserializeOwned;

use super::body::decode_named;
use super::connection::{Connection, RECHECK};
use super::error::Result;
use super::id::MessageId;
use super::list::List;
use super::pending::Filter;
use super::platform;
use super::time::system_time;
use crate::base::Error;
use crate::model::{self, MessageOutcome};
use crate::runtime::view::Query;
use crate::views::Page;
use crate::views::outcomes::Outcomes;

/// After so many milliseconds without an outcome, a call checks that its message exists. That scans the queue.
const GRACE: f64 = 1_000.0;

/// How a message has ended. See [`Queue::outcome`](super::Queue::outcome).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outcome<R> {
    /// The id that `enqueue` gave the message.
    pub id: MessageId,
    /// The key that it was enqueued with.
    pub key: Option<String>,
    /// When it ended.
    pub at: SystemTime,
    /// What happened.
    pub state: OutcomeState<R>,
}

/// The kinds of [`Outcome`]. All but `Failed` are final.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutcomeState<R> {
    /// Its handler returned this.
    Done(R),
    /// It is in the error queue or on hold, for this reason. A retry withdraws this outcome.
    Failed(String),
    /// It was cancelled.
    Cancelled {
        /// Whether an attempt may have taken effect.
        may_be_applied: bool,
    },
    /// This message has replaced it.
    Replaced(MessageId),
}

pub(super) fn list<R: DeserializeOwned + 'static>(
    connection: &Rc<Connection>,
    queue: &Rc<str>,
    filter: Filter,
) -> List<Outcome<R>> {
    let queue = Rc::clone(queue);
    List::new(connection, async move |broker, (), position, extent| {
        if filter.state.is_some() {
            return Err(Error::invalid_argument("state", "selects pending messages, not outcomes").into());
        }
        let Page { rows, next } =
            broker.list(Outcomes(Rc::clone(&queue), filter.messages.clone()), position, extent).await?;
        Ok(Page { rows: rows.into_iter().map(read).collect::<Result<_>>()?, next })
    })
}

/// `Broker::outcome` would keep waiting in its task after this future is dropped.
pub(super) async fn wait<R: DeserializeOwned + 'static>(
    connection: &Rc<Connection>,
    queue: &Rc<str>,
    id: MessageId,
) -> Result<Outcome<R>> {
    let (mut grace, mut is_unknown) = (connection.sleep(GRACE).fuse(), false);
    loop {
        let changed = connection.signals.changes.listen(queue, Some(id.to_string().into()), None);
        if let Some(outcome) = list(connection, queue, id.into()).await?.pop() {
            return Ok(outcome);
        } else if is_unknown {
            let problem =
                "names no message that is staged or pending in this queue, and no outcome that it still keeps";
            return Err(Error::invalid_argument("messageId", problem).into());
        }
        if let Either::Left(_) = platform::drive(select(&mut grace, select(changed, connection.sleep(RECHECK)))).await {
            let queue = Rc::clone(queue);
            let unknown = connection.run(async move |broker| broker.not_pending(&queue, vec![id.text()]).await).await;
            // If the queue can't be listed, the message may be in it.
            is_unknown = unknown.is_ok_and(|ids| !ids.is_empty());
        }
    }
}

fn read<R: DeserializeOwned>(outcome: MessageOutcome) -> Result<Outcome<R>> {
    Ok(Outcome {
        id: MessageId::of(&outcome.message_id),
        key: outcome.key.as_deref().map(String::from),
        at: system_time(outcome.at),
        state: match outcome.state {
            model::OutcomeState::Done { result, packing } => {
                OutcomeState::Done(decode_named("handler's result", &result, packing)?)
            }
            model::OutcomeState::Failed { error } => OutcomeState::Failed(error.to_string()),
            model::OutcomeState::Cancelled { may_be_applied } => OutcomeState::Cancelled { may_be_applied },
            model::OutcomeState::Replaced { by } => OutcomeState::Replaced(MessageId::of(&by)),
        },
    })
}
