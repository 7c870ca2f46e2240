//! The error of the typed API. Unlike the engine's, it holds no JavaScript value, so it is `Send` and `Sync`.

use std::cell::Cell;
use std::fmt;

use num_traits::ToPrimitive;

use super::id::{ConversationHandle, GroupId, MessageId};
use super::info::ConversationState;
use crate::base::error::words_of;
use crate::base::{Decoded, Error, ErrorCode, Means};
use crate::model::{DEFAULT, State};

/// The result of a call.
pub type Result<T, E = ClientError> = std::result::Result<T, E>;

/// Why a call has failed. Besides the codes that it lists, any call can fail with `Closed` or an error of the storage.
///
/// Decide by [`code`](Self::code) and by facts such as [`queue`](Self::queue). The text is for people, and may change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientError {
    code: ErrorCode,
    message: String,
    facts: Box<Facts>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Facts {
    operation: Option<String>,
    argument: Option<String>,
    queue: Option<String>,
    service: Option<String>,
    contract: Option<String>,
    message_type: Option<String>,
    conversation: Option<ConversationHandle>,
    state: Option<ConversationState>,
    group: Option<GroupId>,
    message_id: Option<MessageId>,
    limit: Option<u64>,
}

thread_local! {
    /// The code of the error that was displayed last: see [`ClientError::find_in`].
    static DISPLAYED: Cell<Option<ErrorCode>> = const { Cell::new(None) };
}

impl ClientError {
    /// Formats a handler's error, and finds the code of a `ClientError` in it. Such an error only has to implement
    /// `Display`, and may wrap ours, as anyhow does. So it can't be downcast, but ours notes that it was displayed.
    pub(super) fn find_in(error: &dyn fmt::Display) -> (String, Option<ErrorCode>) {
        DISPLAYED.set(None);
        let text = format!("{error:#}");
        (text, DISPLAYED.take())
    }

    pub(super) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), facts: Box::default() }
    }

    pub(super) fn about_contract(mut self, name: &str) -> Self {
        self.facts.contract = Some(name.into());
        self
    }

    pub(super) fn reworded(self, message: &str) -> Self {
        Self { message: message.into(), ..self }
    }

    pub(super) fn during(mut self, operation: &str) -> Self {
        self.facts.operation = Some(operation.into());
        self
    }

    /// In [`on_critical_error`](super::ClientBuilder::on_critical_error): what keeps failing, as the `source` of
    /// JavaScript's `critical-error`. The circuit breakers give "store", "fetch", "dispatch" or "recovery".
    pub fn operation(&self) -> Option<&str> {
        self.facts.operation.as_deref()
    }

    /// The kind of error. JavaScript has the same codes.
    pub fn code(&self) -> ErrorCode {
        self.code
    }

    /// Whether the same call may work later.
    pub fn is_retryable(&self) -> bool {
        self.code.is_retryable()
    }

    /// With `InvalidArgument`: the argument or option at fault, such as "time_to_live".
    pub fn argument(&self) -> Option<&str> {
        self.facts.argument.as_deref()
    }

    /// The queue that is missing, full, off or in use.
    pub fn queue(&self) -> Option<&str> {
        self.facts.queue.as_deref()
    }

    /// The service that is missing, in use or defined differently, or that uses the queue.
    pub fn service(&self) -> Option<&str> {
        self.facts.service.as_deref()
    }

    /// The contract that is missing, invalid or defined differently, or that does not allow the message.
    pub fn contract(&self) -> Option<&str> {
        self.facts.contract.as_deref()
    }

    /// The message type that is missing or defined differently, or may not be sent.
    pub fn message_type(&self) -> Option<&str> {
        self.facts.message_type.as_deref()
    }

    /// The conversation that is missing, or whose state or lifetime does not allow the call.
    pub fn conversation(&self) -> Option<ConversationHandle> {
        self.facts.conversation
    }

    /// With `InvalidState`: the state of the conversation.
    pub fn state(&self) -> Option<ConversationState> {
        self.facts.state
    }

    /// The group that is locked, missing or of another service. If a missing group was named by a conversation, see
    /// [`conversation`](Self::conversation).
    pub fn group(&self) -> Option<GroupId> {
        self.facts.group
    }

    /// The message that could not be changed.
    pub fn message_id(&self) -> Option<MessageId> {
        self.facts.message_id
    }

    /// With `QueueFull`: the most messages that the queue holds.
    pub fn limit(&self) -> Option<u64> {
        self.facts.limit
    }
}

#[doc(hidden)]
impl From<Error> for ClientError {
    fn from(error: Error) -> Self {
        let detail = |name| error.details().iter().find(|(other, _)| *other == name).map(|(_, value)| value);
        let text = |name| detail(name)?.text();
        let definition = |name, missing| {
            let is_named = error.code() == missing || text("kind") == Some(words_of(name, ' '));
            text(if is_named { "name" } else { name })
        };
        // The engine reports a group by the name that it was given, which may be a conversation's handle.
        let (member, group) = match text("group") {
            Some(name) if Decoded::parse(&name).is_some_and(|name| !name.is_group) => (Some(name), None),
            name => (None, name),
        };
        let state = State::ALL.into_iter().find(|state| text("state").as_deref() == Some(state.letters()));
        let facts = Facts {
            operation: None,
            argument: text("argument").as_deref().map(name_of),
            queue: definition("queue", ErrorCode::QueueNotFound),
            service: definition("service", ErrorCode::ServiceNotFound),
            contract: definition("contract", ErrorCode::ContractNotFound),
            message_type: definition("messageType", ErrorCode::MessageTypeNotFound),
            conversation: text("handle").or(member).and_then(|handle| handle.parse().ok()),
            state: state.map(ConversationState::of),
            group: group.and_then(|group| group.parse().ok()),
            message_id: text("messageId").and_then(|id| id.parse().ok()),
            limit: detail("maxLength").and_then(|limit| limit.number()?.to_u64()),
        };
        Self { code: error.code(), message: message_of(&error, &facts), facts: Box::new(facts) }
    }
}

fn message_of(error: &Error, facts: &Facts) -> String {
    let ending: fn(Means) -> &'static str = match error.code() {
        ErrorCode::QueueNotFound => |_| " with `Client::queue`",
        ErrorCode::ServiceNotFound => |_| " with `Client::service`",
        ErrorCode::ContractNotFound | ErrorCode::MessageTypeNotFound => |_| " with `ServiceBuilder::contract`",
        ErrorCode::NotInContract if facts.message_type.as_deref() == Some(DEFAULT) => {
            let contract = facts.contract.as_deref().unwrap_or_default();
            return format!(
                "The contract \"{contract}\" needs a message type, and this untyped send has none. Send on a conversation of a service with that `Contract`, as from `Service::conversation`, or give a `message_type`."
            );
        }
        _ => ending,
    };
    error.worded(|key| format!("`{}`", name_of(key)), ending)
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        DISPLAYED.set(Some(self.code));
        f.write_str(&self.message)
    }
}

impl std::error::Error for ClientError {}

/// This API's name for an argument or a method of the engine.
fn name_of(key: &str) -> String {
    let name = match key {
        "createdBefore" | "failedBefore" => "before",
        "dedupeWindow" => "window",
        "delayedDelivery.store" => "delayed_store",
        "error" => "with_error",
        "error.code" => "code",
        "error.description" => "description",
        "fetchNextDueTimeout" => "fetch_next_due",
        "maxAge" => "retain_for",
        "maxRows" => "retain_at_most",
        "message" | "messageId" => "id",
        "select" => "list",
        _ => return words_of(key, '_'),
    };
    name.into()
}

fn ending(means: Means) -> &'static str {
    match means {
        Means::Open => " with `Client::builder`",
        Means::Delete => " with `Client::delete`",
        Means::LimitQueue => " with `Client::queue`",
        Means::SwitchQueueOn => " from JavaScript, with `alterQueue`",
        Means::MoveService => " from JavaScript, with `alterService`",
        Means::EmptyQueue => ": see `Queue::cancel`, `Client::clear_group_state` and `EndConversation::with_cleanup`",
        Means::Retention => " (`retention(true)`)",
        Means::Cleanup => " (`end().with_cleanup()`)",
        Means::TransactionEnd => ", which is when it is committed or dropped, or its handler returns",
        Means::AtomicSends => " (`TransactionMode::SendsAtomicWithReceive`)",
        Means::Codec => ". Only JavaScript can give a codec, so Rust can't open an encrypted database",
        #[cfg(target_arch = "wasm32")]
        Means::Memory | Means::Substitute => " (`ClientBuilder::in_memory`)",
        // The types of times have no unit, and the method that defines something depends on the error's code.
        Means::Duration | Means::Instant | Means::Define => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Catalog;

    #[test]
    fn a_missing_definition_is_a_fact_of_its_own_kind() {
        let catalog = Catalog::default();
        let errors = [
            catalog.queue("a").err(),
            catalog.service("a").err(),
            catalog.contract("a").err(),
            catalog.message_type("a").err(),
        ];
        for (kind, error) in errors.into_iter().enumerate() {
            let error = ClientError::from(error.expect("nothing is defined"));
            let facts = [error.queue(), error.service(), error.contract(), error.message_type()];
            assert_eq!(facts, [0, 1, 2, 3].map(|other| (other == kind).then_some("a")));
        }
    }

    #[test]
    fn only_the_argument_is_renamed() {
        let engine = Error::invalid_argument("timeToLive", "is wrong for the queue `timeToLive`");
        assert_eq!(engine.to_string(), "\"time to live\" is wrong for the queue `timeToLive`.");
        let error = ClientError::from(engine);
        assert_eq!(error.argument(), Some("time_to_live"));
        assert_eq!(error.to_string(), "`time_to_live` is wrong for the queue `timeToLive`.");
    }
}
