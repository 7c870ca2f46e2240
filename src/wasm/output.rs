//! Turns the results of verbs and views into plain objects with camelCase fields.

use uuid::Uuid;
use wasm_bindgen::JsValue;

use super::history;
use crate::base::{Body, Part, Value};
use crate::features::views::endpoints::Endpoint;
use crate::features::views::groups::{ConversationGroup, HeldBy};
use crate::features::views::queues::QueueInfo;
use crate::features::views::stats::BrokerStats;
use crate::features::views::transmission::TransmissionRow;
use crate::features::views::{QueryResult, View};
use crate::model::columns::Column;
use crate::model::record::{optional, value};
use crate::model::{DelayedMessage, FailedAt, PendingMessage, Recovered, Rows, State};
use crate::verbs::Answer;

/// Epoch milliseconds, or null.
pub(super) fn instant(time: Option<f64>) -> Value {
    time.map_or_else(Value::null, Value::from)
}

/// The result of a verb, or `done` if it has none of its own.
pub(super) fn answer(answer: Answer, done: JsValue) -> JsValue {
    match answer {
        Answer::Done | Answer::Moved(_) | Answer::RepairOutcome(_) | Answer::More(_) => done,
        Answer::Custom(_) | Answer::Transmission(_) | Answer::Delivered(_) | Answer::Relayed(_) => done,
        Answer::Duplicate(first) => Value::from_bytes(first.as_bytes()).0,
        Answer::Delayed(delayed) => ids(delayed.into_iter()),
        Answer::Was(was) => was.into(),
        // Texts and a boolean always serialize.
        Answer::Conversation(info) | Answer::Reused(info) => serde_wasm_bindgen::to_value(&info).unwrap_or_default(),
        Answer::Received(batches, _) => list(&batches, rows),
        Answer::Ended(result) => {
            Value::object(vec![("discarded", value(result.discarded)), ("archived", value(result.archived))]).0
        }
        Answer::GroupState(state, _) => {
            let state = state.unwrap_or_else(Body::none);
            Value::object(vec![("value", state.value.value()), ("packing", Value::from(state.packing))]).0
        }
        Answer::Group(group) => optional(group.as_deref()).0,
        Answer::Count(count) => value(count).0,
        Answer::Polled(polled) => value(polled.moved).0,
        Answer::Recovered(recovered) => self::recovered(&recovered).0,
        Answer::Redriven(redriven) => value(redriven.count).0,
    }
}

/// Message ids as 16 bytes each. Formatting them in the package is cheaper than passing strings across the boundary.
pub(super) fn ids(ids: impl ExactSizeIterator<Item = Uuid>) -> JsValue {
    let mut bytes = Vec::with_capacity(ids.len() * 16);
    ids.for_each(|id| bytes.extend_from_slice(id.as_bytes()));
    Value::from_bytes(&bytes).0
}

/// The result of a view.
pub(super) fn result(view: Option<&View>, result: &QueryResult) -> JsValue {
    match result {
        QueryResult::Rows(batches) => page(&batches.rows, batches.next.as_deref(), rows),
        QueryResult::Pending(messages) => page(&messages.rows, messages.next.as_deref(), pending),
        QueryResult::Count(count) => value(*count).0,
        QueryResult::Groups(groups) => page(&groups.rows, groups.next.as_deref(), group),
        QueryResult::Queues(queues) => list(queues, queue),
        QueryResult::Stats(stats) => self::stats(stats).0,
        QueryResult::Endpoints(endpoints) if matches!(view, Some(View::Info(_))) => {
            endpoints.rows.first().map_or(JsValue::NULL, |found| endpoint(found).0)
        }
        QueryResult::Endpoints(endpoints) => page(&endpoints.rows, endpoints.next.as_deref(), endpoint),
        QueryResult::TransmissionQueue(queue) => page(&queue.rows, queue.next.as_deref(), transmission_row),
        QueryResult::Transmittable(is_transmittable) => JsValue::from(*is_transmittable),
        QueryResult::Delayed(messages) => page(&messages.rows, messages.next.as_deref(), delayed),
        QueryResult::Next(next) => next.map_or(JsValue::NULL, JsValue::from),
    }
}

fn list<T>(items: &[T], convert: fn(&T) -> Value) -> JsValue {
    Value::list(items.iter().map(convert).collect()).0
}

/// `{ rows, next }`.
fn page<T>(rows: &[T], next: Option<&[f64]>, convert: fn(&T) -> Value) -> JsValue {
    let next =
        next.map_or_else(Value::null, |next| Value::list(next.iter().map(|number| Value::from(*number)).collect()));
    Value::object(vec![("rows", Value(list(rows, convert))), ("next", next)]).0
}

/// Consecutive rows as one object of columns, which is cheaper to pass than one object per row. The package expands it.
fn rows(rows: &Rows) -> Value {
    let mut batch = vec![
        ("count", value(crate::model::message::count(rows.count))),
        ("status", Value::from(rows.status.number())),
        ("priority", Value::from(rows.priority)),
        ("order", value(rows.order)),
        ("sequence", value(rows.sequence)),
        ("groupId", Value::from(&*rows.group_id)),
        ("handle", Value::from(&*rows.handle)),
        ("conversationId", Value::from(&*rows.conversation_id)),
        ("serviceName", Value::from(&*rows.service_name)),
        ("contract", Value::from(&*rows.contract)),
        ("key", optional(rows.key.as_deref())),
        ("types", column(&rows.types, |name| Value::from(&**name))),
        ("validations", column(&rows.validations, |letter| Value::from(*letter))),
        ("ids", rows.ids.clone()),
        ("times", column(&rows.times, |time| Value::from(*time))),
        ("headers", rows.headers.clone()),
        ("bodies", rows.bodies.clone()),
        ("packings", rows.packings.clone()),
        ("attempts", value(rows.attempts())),
        ("retryAt", instant(rows.retry_at())),
        ("lastError", optional(rows.last_error())),
    ];
    if let Some((at, queue)) = &rows.archived {
        batch.extend([("archivedAt", Value::from(*at)), ("queue", Value::from(&**queue))]);
    }
    if let Some(failed) = &rows.failed {
        batch.push(("failed", failed_at(failed)));
    }
    if let Some(history) = rows.history() {
        batch.push(("history", history::to_js(history)));
    }
    if rows.is_on_hold() {
        batch.push(("isOnHold", Value::from(true)));
    }
    if rows.is_reversed {
        batch.push(("reverse", Value::from(true)));
    }
    Value::object(batch)
}

fn pending(message: &PendingMessage) -> Value {
    Value::object(vec![
        ("messageId", Value::from(&*message.message_id)),
        ("key", optional(message.key.as_deref())),
        ("body", message.body.clone()),
        ("packing", Value::from(message.packing)),
        ("headers", message.headers.clone()),
        ("state", Value::from(message.state.name())),
        ("attempts", value(message.attempts)),
        ("lastError", optional(message.last_error.as_deref())),
        ("dueAt", instant(message.due_at)),
    ])
}

fn failed_at(failed: &FailedAt) -> Value {
    Value::object(vec![
        ("queue", Value::from(&*failed.queue)),
        ("name", Value::from(&*failed.error.name)),
        ("message", Value::from(&*failed.error.message)),
        ("stack", Value::from(&*failed.stack)),
        ("endpoint", Value::from(&*failed.endpoint)),
        ("at", Value::from(failed.at)),
        ("attempts", value(failed.attempts)),
    ])
}

fn column<T>(column: &Column<T>, convert: impl Fn(&T) -> Value) -> Value {
    match column {
        Column::Same(same) => convert(same),
        Column::Each(each) => Value::list(each.iter().map(convert).collect()),
    }
}

fn queue(info: &QueueInfo) -> Value {
    Value::object(vec![
        ("name", Value::from(&*info.name)),
        ("isReceiveEnabled", Value::from(info.is_receive_enabled)),
        ("isEnqueueEnabled", Value::from(info.is_enqueue_enabled)),
        ("isRetentionEnabled", Value::from(info.is_retention_enabled)),
        ("isPoisonMessageHandlingEnabled", Value::from(info.is_poison_message_handling_enabled)),
        ("isActivationEnabled", Value::from(info.is_activation_enabled)),
        ("ready", value(info.ready)),
        ("retained", value(info.retained)),
        ("consecutiveRollbacks", value(info.consecutive_rollbacks)),
        ("readers", Value::from(0u32)),
    ])
}

fn endpoint(endpoint: &Endpoint) -> Value {
    Value::object(vec![
        ("conversationHandle", Value::from(&*endpoint.conversation_handle)),
        ("conversationId", Value::from(&*endpoint.conversation_id)),
        ("isInitiator", Value::from(endpoint.is_initiator)),
        ("conversationGroupId", Value::from(&*endpoint.conversation_group_id)),
        ("service", Value::from(&*endpoint.service)),
        ("farService", Value::from(&*endpoint.far_service)),
        ("farBrokerInstance", optional(endpoint.far_broker_instance.as_deref())),
        ("contract", Value::from(&*endpoint.contract)),
        ("key", optional(endpoint.key.as_deref())),
        ("state", Value::from(endpoint.state.letters())),
        ("lifetime", instant(endpoint.lifetime)),
        ("dialogTimer", instant(endpoint.dialog_timer)),
        ("priority", Value::from(endpoint.priority)),
        ("sendSequence", value(endpoint.send_sequence)),
        ("receiveSequence", value(endpoint.receive_sequence)),
        ("createdAt", Value::from(endpoint.created_at)),
    ])
}

fn transmission_row(row: &TransmissionRow) -> Value {
    Value::object(vec![
        ("conversationHandle", Value::from(&*row.conversation_handle)),
        ("toService", Value::from(&*row.to_service)),
        ("toBroker", optional(row.to_broker.as_deref())),
        ("fromService", Value::from(&*row.from_service)),
        ("contract", Value::from(&*row.contract)),
        ("enqueueTime", Value::from(row.enqueue_time)),
        ("messageSequenceNumber", value(row.message_sequence_number)),
        ("messageType", Value::from(&*row.message_type)),
        ("isConversationError", Value::from(row.is_conversation_error())),
        ("isEndOfDialog", Value::from(row.is_end_of_dialog())),
        ("priority", Value::from(row.priority)),
        ("attempts", value(row.attempts)),
        ("nextAttempt", instant(row.next_attempt)),
        ("transmissionStatus", Value::from(&*row.transmission_status)),
        ("body", row.body.clone()),
        ("packing", Value::from(row.packing)),
    ])
}

pub(super) fn recovered(recovered: &Recovered) -> Value {
    Value::object(vec![
        ("attempts", value(recovered.attempts)),
        ("next", Value::from(recovered.next_name())),
        ("retryAt", instant(recovered.retry_at)),
        ("handle", Value::from(&*recovered.handle)),
    ])
}

fn group(group: &ConversationGroup) -> Value {
    let held_by = group.held_by.map(|holder| match holder {
        HeldBy::This => "this",
        HeldBy::Other => "other",
    });
    Value::object(vec![
        ("conversationGroupId", Value::from(&*group.conversation_group_id)),
        ("service", Value::from(&*group.service)),
        ("queue", Value::from(&*group.queue)),
        ("conversations", value(group.conversations)),
        ("ready", value(group.ready)),
        ("heldBy", optional(held_by)),
    ])
}

fn stats(stats: &BrokerStats) -> Value {
    let (counts, gauges) = (&stats.counts, &stats.gauges);
    let states = State::ALL.iter().zip(gauges.open_conversations);
    Value::object(vec![
        ("sends", value(counts.sends)),
        ("receives", value(counts.receives)),
        ("enqueued", value(counts.enqueued)),
        ("delayedDispatched", value(counts.delayed_dispatched)),
        ("transmitted", value(counts.transmitted)),
        ("rollbacks", value(counts.rollbacks)),
        ("dropped", value(counts.dropped)),
        ("timers", value(counts.timers)),
        ("openConversations", Value::object(states.map(|(state, count)| (state.letters(), value(count))).collect())),
        ("transmissionQueued", value(gauges.transmission_queued)),
        ("delayed", value(gauges.delayed)),
        ("failed", value(gauges.failed)),
        ("breakers", Value::list(stats.breakers.iter().map(|breaker| Value::from(breaker.name())).collect())),
        ("oldestReady", instant(gauges.oldest_ready)),
        ("oldestTransmission", instant(gauges.oldest_transmission)),
    ])
}

pub(super) fn delayed(message: &DelayedMessage) -> Value {
    // Alternating names and values.
    let properties = message.properties.iter().flat_map(|(name, value)| [name, value]);
    Value::object(vec![
        ("messageId", Value::from(&*message.message_id)),
        ("destination", Value::from(&*message.destination)),
        ("time", Value::from(message.time)),
        ("properties", Value::list(properties.map(|text| Value::from(&**text)).collect())),
        ("headers", message.headers.as_ref().map_or_else(Value::null, Part::value)),
        ("body", message.body.value.value()),
        ("packing", Value::from(message.body.packing)),
        ("retries", value(message.number_of_retries)),
    ])
}
