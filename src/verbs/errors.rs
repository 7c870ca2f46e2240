//! The verbs' errors, one constructor each. Callers see the texts, codes, numbers and details, and the details' order.

use crate::base::{Error, ErrorCode, Means, Role};
use crate::model::record::float;
use crate::model::{Conversation, QueueDefinition, SentBy, State};
use crate::work::Work;

// ── the state of an endpoint ──

pub(super) fn may_not_send(conversation: &Conversation, role: Role, state: State) -> Error {
    let advice = if state.may_end() {
        "Receive what is left, then end it."
    } else {
        "It goes by itself once the far side has been told. Begin a new dialog."
    };
    wrong_state("SEND", conversation, role, state, advice).numbered(8429)
}

pub(super) fn may_not_end(conversation: &Conversation, role: Role, state: State) -> Error {
    let advice = "It goes by itself once the far side has been told. Ending it with cleanup removes it now.";
    wrong_state("END", conversation, role, state, advice).numbered(8427).by(Means::Cleanup)
}

pub(super) fn may_not_move(conversation: &Conversation, role: Role, state: State) -> Error {
    let advice = "An endpoint can be moved as long as its side has not ended it.";
    wrong_state("MOVE", conversation, role, state, advice).numbered(8438)
}

pub(super) fn may_not_have_timer(conversation: &Conversation, role: Role, state: State) -> Error {
    wrong_state("TIMER", conversation, role, state, "This side has ended.").numbered(8458)
}

pub(super) fn send_on_lane(conversation: &Conversation, role: Role, state: State) -> Error {
    let handle = conversation.handle(role);
    let text = format!(
        "The conversation {handle} is a lane of the queue \"{}\": nobody is at its other end, so nothing can be sent on it. Only an enqueue puts messages into it; answer by a queue or a dialog that the message names.",
        conversation.service(role)
    );
    invalid_state(text, "SEND", state, &handle)
}

fn wrong_state(verb: &str, conversation: &Conversation, role: Role, state: State, advice: &str) -> Error {
    let handle = conversation.handle(role);
    let cause = match conversation.side(role).and_then(|side| side.error.as_deref()) {
        Some(error) if state == State::Error => format!(", after {error}"),
        _ => format!(" ({}).", state.meaning()),
    };
    let call = verb.to_ascii_lowercase();
    let text = format!("The conversation {handle} allows no {call} in state {}{cause} {advice}", state.letters());
    invalid_state(text, verb, state, &handle)
}

fn invalid_state(text: String, verb: &str, state: State, handle: &str) -> Error {
    let error = Error::new(ErrorCode::InvalidState, text);
    error.with("operation", verb).with("state", state.letters()).with("handle", handle)
}

// ── contracts ──

pub(super) fn system_type(contract: &str, message_type: &str) -> Error {
    let text = format!(
        "The message type \"{message_type}\" is the broker's own and can't be sent. End the conversation, with an error or without, or send a type of your own."
    );
    about_type(ErrorCode::NotInContract, text, contract, message_type)
}

pub(super) fn not_in_contract(contract: &str, message_type: &str) -> Error {
    let text = format!(
        "The contract \"{contract}\" does not have the message type \"{message_type}\". Add it to the contract, or send another type."
    );
    about_type(ErrorCode::NotInContract, text, contract, message_type)
}

pub(super) fn wrong_direction(contract: &str, message_type: &str, sent_by: SentBy, role: Role) -> Error {
    let sender = sent_by.name();
    let text = format!(
        "Only the {sender} may send \"{message_type}\" on the contract \"{contract}\", and this is the other end."
    );
    let number = if role == Role::Initiator { 8432 } else { 8434 };
    about_type(ErrorCode::WrongDirection, text, contract, message_type).numbered(number).with("sentBy", sender)
}

fn about_type(code: ErrorCode, text: String, contract: &str, message_type: &str) -> Error {
    Error::new(code, text).with("messageType", message_type).with("contract", contract)
}

// ── queues and services ──

pub(super) fn queue_is_off(queue: &str) -> Error {
    let text = format!("The queue \"{queue}\" is off: nothing can be received from it. Switch it on.");
    about_queue(ErrorCode::QueueDisabled, text, queue).by(Means::SwitchQueueOn)
}

pub(super) fn activation_is_off(queue: &str) -> Error {
    let text = format!("The activation of the queue \"{queue}\" is off. Switch it on.");
    about_queue(ErrorCode::QueueDisabled, text, queue).by(Means::SwitchQueueOn).with("activation", false)
}

pub(crate) fn no_retention(queue: &str) -> Error {
    let text = format!(
        "The queue \"{queue}\" keeps no sent or received messages, so none are retained. Define it with retention."
    );
    Error::new(ErrorCode::InvalidArgument, text).with("argument", "retention").with("queue", queue).by(Means::Retention)
}

pub(super) fn cannot_retain(queue: &str) -> Error {
    let text = format!(
        "The queue \"{queue}\" of the sending service is off and has retention on, so the sent message can't be kept. Switch the queue on."
    );
    about_queue(ErrorCode::QueueDisabled, text, queue).numbered(9618).with("retention", true).by(Means::SwitchQueueOn)
}

pub(crate) fn altered_since_validation(queue: &str) -> Error {
    let text = format!(
        "What the queue \"{queue}\" takes was altered while this was on its way, so nobody has looked at it as that. Enqueue it again."
    );
    about_queue(ErrorCode::Conflict, text, queue)
}

pub(super) fn queue_has_service(name: &str, service: &str) -> Error {
    let text =
        format!("The service \"{service}\" is on the queue \"{name}\". First drop it, or move it to another queue.");
    about_queue(ErrorCode::InUse, text, name).with("service", service).by(Means::MoveService)
}

pub(super) fn queue_has_endpoints(name: &str, endpoints: u64) -> Error {
    let text = format!(
        "The queue \"{name}\" still has messages, conversations or keys with a state ({endpoints} keys and conversations). First cancel its messages, clear those states and end its conversations, with cleanup if they wait for transmission."
    );
    about_queue(ErrorCode::InUse, text, name).with("conversations", float(endpoints)).by(Means::EmptyQueue)
}

fn about_queue(code: ErrorCode, text: String, queue: &str) -> Error {
    Error::new(code, text).with("queue", queue)
}

pub(super) fn service_has_priority(name: &str, priority: &str) -> Error {
    let text = format!("The priority \"{priority}\" names the service \"{name}\", so the service can't be dropped.");
    Error::new(ErrorCode::InUse, text).with("service", name).with("priority", priority)
}

pub(super) fn own_service(name: &str, verb: &str) -> Error {
    let problem = format!(
        "is the queue's own service, \"{name}\", which can't be {verb}: it is there as long as its queue. Define a service of another name"
    );
    Error::invalid_argument("name", &problem)
}

// ── groups ──

pub(super) fn group_not_in_queue(id: &str, queue: &str) -> Error {
    let shown: String = id.chars().take(64).collect();
    let text = format!("No conversation of the queue \"{queue}\" is in the group \"{shown}\".");
    about_group(ErrorCode::GroupNotFound, text, &shown)
}

pub(super) fn group_not_found(id: &str) -> Error {
    let shown: String = id.chars().take(64).collect();
    let text = format!(
        "No conversation here is in the group \"{shown}\": a group is gone with its last conversation. For a key's group, pass one of its messages."
    );
    about_group(ErrorCode::GroupNotFound, text, &shown)
}

pub(crate) fn group_of_ended(handle: &str) -> Error {
    let text = format!("The conversation {handle} has ended, so it names no group. Give the group's id.");
    about_group(ErrorCode::GroupNotFound, text, handle)
}

pub(super) fn begun_in_foreign_group(group: &str, owner: &str, from: &str) -> Error {
    let text = format!(
        "The group {group} belongs to the service \"{owner}\", and this dialog begins at \"{from}\". A group has conversations of one service only."
    );
    about_group(ErrorCode::GroupInvalid, text, group)
}

pub(super) fn moved_to_foreign_group(group: &str, owner: &str, from: &QueueDefinition, to: &QueueDefinition) -> Error {
    let text = format!(
        "The group {group} belongs to the service \"{owner}\" on the queue \"{}\", and the conversation to another one, on \"{}\". A group has conversations of one service only.",
        to.name, from.name
    );
    about_group(ErrorCode::GroupInvalid, text, group).numbered(if from.number == to.number { 9610 } else { 8439 })
}

pub(super) fn group_state_changed(group: &str) -> Error {
    let text = format!(
        "The state of the group {group} has changed since this transaction read it. The transaction was rolled back; run it again."
    );
    about_group(ErrorCode::TransactionClosed, text, group)
}

fn about_group(code: ErrorCode, text: String, group: &str) -> Error {
    Error::new(code, text).with("group", group)
}

// ── beginning and ending a dialog ──

pub(super) fn invalid_lifetime(max: f64) -> Error {
    let problem = " is out of range. Leave it out for no limit, or give a duration from 1 ms to 68 years.";
    Error::naming(ErrorCode::InvalidLifetime, "", "lifetime", problem)
        .by(Means::Duration)
        .with("min", 1.0)
        .with("max", max)
}

pub(super) fn reuse_conflict(reuse: &str, handle: &str) -> Error {
    let text = format!(
        "A dialog to reuse as \"{reuse}\" was begun elsewhere before the transaction committed. It was rolled back; run it again and it gets that one."
    );
    Error::new(ErrorCode::Conflict, text).with("handle", handle)
}

pub(super) fn invalid_end_error(argument: &str, number: u16, problem: &str) -> Error {
    let text = format!("To end a conversation with an error, give {problem}.");
    Error::new(ErrorCode::InvalidEndError, text).numbered(number).with("argument", argument)
}

// ── delayed messages ──

pub(super) fn delayed_is_gone(work: &Work<'_>, id: &str) -> Error {
    let text = format!(
        "The delayed message {id} was delivered or cancelled before the transaction committed. Run the transaction again: it sees what is there now."
    );
    delayed_conflict(work, text, id)
}

pub(super) fn delayed_was_handed_over(work: &Work<'_>, id: &str) -> Error {
    let text = format!(
        "The delayed message {id} was handed over to the delayed message store before the transaction committed. Run the transaction again: it is found there now."
    );
    delayed_conflict(work, text, id)
}

/// Has the detail `at` already, before `messageId`: do not pass it to `Work::reject`.
fn delayed_conflict(work: &Work<'_>, text: String, id: &str) -> Error {
    work.at_commit(Error::new(ErrorCode::Conflict, text)).with("messageId", id)
}

// ── pending messages ──

pub(super) fn queue_is_full(queue: &QueueDefinition, ready: u64, added: u64) -> Error {
    let (name, max) = (&queue.name, num_traits::ToPrimitive::to_u64(&queue.max_length).unwrap_or_default());
    let before = format!("The queue \"{name}\" has no room for {added} more: it holds {ready}, and its ");
    let after = format!(
        " is {max}. Nothing was enqueued. Try again once messages were handled or cancelled, or raise the limit."
    );
    let error = Error::naming(ErrorCode::QueueFull, &before, "maxLength", &after).by(Means::LimitQueue);
    error.with("queue", &**name).with("maxLength", queue.max_length)
}

pub(crate) fn store_lacks(method: &str) -> Error {
    let after =
        ", which the custom delayed message store does not have. Nothing was changed. Add the method to the store.";
    Error::naming(ErrorCode::NotSupported, "This call needs the method ", method, after).with("method", method)
}
