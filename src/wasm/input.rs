//! Reads the package's arguments: plain objects with camelCase fields become options, filters and verbs.

use std::rc::Rc;

use js_sys::Array;
use num_traits::ToPrimitive;
use wasm_bindgen::prelude::*;

use crate::base::{Body, Value};
use crate::context::host::Host;
use crate::features::views::endpoints::EndpointFilter;
use crate::model::{
    DelayedFilter, Failure, FailureKind, Finally, PendingFilter, QueueLimits, Recoverability, RowFilter, RowQuery,
    ServiceChange, Thrown,
};
use crate::verbs::end_conversation::EndError;
use crate::verbs::{
    BeginDialog, BeginTimer, Destination, End, EndOptions, FailedFilter, Move, ReceiveOptions, TimerOptions, Verb,
};

pub(super) fn names(names: &Array) -> Vec<Rc<str>> {
    names.iter().filter_map(|name| name.as_string()).map(Rc::from).collect()
}

/// A body that the package has packed and measured.
pub(super) fn body(value: JsValue, packing: u32, size: f64) -> Body {
    Body { value: Value(value).into(), packing, size }
}

/// The body in the fields `body`, `packing` and `size` of an object.
pub(super) fn body_of(given: &JsValue) -> Body {
    let packing = whole(given, "packing").and_then(|packing| u32::try_from(packing).ok());
    body(field(given, "body").0, packing.unwrap_or_default(), number(given, "size").unwrap_or_default())
}

pub(super) fn text(options: &JsValue, name: &'static str) -> Option<Rc<str>> {
    field(options, name).text().map(Rc::from)
}

/// The strings in a field that is an array.
pub(super) fn texts(options: &JsValue, name: &'static str) -> Vec<Rc<str>> {
    field(options, name).items().iter().filter_map(Value::text).map(Rc::from).collect()
}

pub(super) fn field(options: &JsValue, name: &'static str) -> Value {
    Value(options.clone()).field(name)
}

pub(super) fn number(options: &JsValue, name: &'static str) -> Option<f64> {
    field(options, name).number()
}

pub(super) fn whole(options: &JsValue, name: &'static str) -> Option<u64> {
    number(options, name).and_then(|number| number.to_u64())
}

pub(super) fn flag(options: &JsValue, name: &'static str) -> Option<bool> {
    field(options, name).boolean()
}

pub(super) fn begin_dialog(options: &JsValue) -> BeginDialog {
    let text = |name: &'static str| field(options, name).text();
    BeginDialog {
        from: text("from").unwrap_or_default(),
        to: text("to").unwrap_or_default(),
        contract: text("contract"),
        to_broker: text("toBroker"),
        related_conversation: text("relatedConversation"),
        related_group: text("relatedGroup"),
        lifetime: number(options, "lifetime"),
        reuse: text("reuse"),
    }
}

pub(super) fn receive(options: &JsValue) -> ReceiveOptions {
    ReceiveOptions {
        top: number(options, "top"),
        conversation: text(options, "conversation"),
        group: text(options, "group"),
        timeout: number(options, "timeout"),
        activated: flag(options, "activated").unwrap_or(false),
    }
}

pub(super) fn failure(failure: &JsValue) -> Failure {
    let part = |name: &'static str| text(failure, name).unwrap_or_default();
    Failure {
        kind: match &*part("kind") {
            "unrecoverable" => FailureKind::Unrecoverable,
            "later" => FailureKind::Later(number(failure, "after")),
            _ => FailureKind::Ordinary,
        },
        error: Thrown { name: part("name"), message: part("message"), code: text(failure, "code") },
        message_id: part("messageId"),
        queue: part("queue"),
        stack: part("stack"),
        endpoint: part("endpoint"),
    }
}

pub(super) fn recoverability(policy: &JsValue) -> Recoverability {
    let default = Recoverability::default();
    let whole = |name: &'static str, default: u64| whole(policy, name).unwrap_or(default);
    Recoverability {
        immediate_retries: whole("immediateRetries", default.immediate_retries),
        delayed_retries: whole("delayedRetries", default.delayed_retries),
        time_increase: number(policy, "timeIncrease").unwrap_or(default.time_increase),
        finally: match text(policy, "finally").as_deref() {
            Some("rollback") => Finally::Rollback,
            Some("retry-forever") => Finally::RetryForever,
            _ => Finally::ErrorQueue,
        },
    }
}

pub(super) fn delayed_filter(filter: &JsValue) -> DelayedFilter {
    DelayedFilter {
        destination: text(filter, "destination"),
        before: number(filter, "before"),
        limit: number(filter, "limit"),
    }
}

pub(super) fn failed_filter(filter: &JsValue) -> FailedFilter {
    FailedFilter {
        message_id: text(filter, "messageId"),
        failed_queue: text(filter, "failedQueue"),
        failed_before: number(filter, "failedBefore"),
        limit: number(filter, "limit"),
    }
}

pub(super) fn pending_filter(filter: &JsValue) -> PendingFilter {
    PendingFilter { key: text(filter, "key"), message_id: text(filter, "messageId") }
}

pub(super) fn queue_limits(options: &JsValue) -> QueueLimits {
    QueueLimits { time_to_live: number(options, "timeToLive"), max_length: number(options, "maxLength") }
}

pub(super) fn service_change(change: &JsValue) -> ServiceChange {
    ServiceChange {
        queue: text(change, "queue"),
        add_contracts: texts(change, "addContracts"),
        drop_contracts: texts(change, "dropContracts"),
    }
}

/// MOVE. With `is_conversation`, `to` is known to be a conversation handle; otherwise it may also name a group.
pub(super) fn move_to(handle: String, to: String, is_conversation: bool) -> Verb {
    let to = if is_conversation { Destination::Conversation(to.into()) } else { Destination::Named(to.into()) };
    Verb::Move(Move { handle: handle.into(), to })
}

/// BEGIN CONVERSATION TIMER. Without `timeout`, cancels the timer.
pub(super) fn timer(host: &Host, handle: &str, timeout: Option<f64>, name: &str, body: Body) -> Verb {
    Verb::BeginTimer(BeginTimer::new(host, handle, timeout, TimerOptions { name: name.into(), body }))
}

pub(super) fn end(handle: String, options: &JsValue) -> Verb {
    let error = field(options, "error");
    let error = (!error.is_undefined()).then(|| EndError {
        code: error.field("code").number().unwrap_or(f64::NAN),
        description: error.field("description").text().unwrap_or_default(),
    });
    let options =
        EndOptions { error, cleanup: flag(options, "cleanup").unwrap_or(false), archive: flag(options, "archive") };
    Verb::End(End { handle: handle.into(), options })
}

pub(super) fn row_filter(filter: &JsValue) -> RowQuery {
    let status = field(filter, "status");
    let rows = RowFilter {
        status: status.is_list().then(|| status.items().iter().filter_map(Value::number).collect()),
        conversation: text(filter, "conversation"),
        group: text(filter, "group"),
        message_type: text(filter, "messageType"),
        after: number(filter, "after"),
        limit: number(filter, "limit"),
        reverse: flag(filter, "reverse").unwrap_or(false),
        queue: text(filter, "queue"),
        conversation_id: text(filter, "conversationId"),
    };
    RowQuery { filter: rows, key: text(filter, "key") }
}

pub(super) fn endpoint_filter(filter: &JsValue) -> EndpointFilter {
    EndpointFilter {
        service: text(filter, "service"),
        state: text(filter, "state"),
        group: text(filter, "group"),
        conversation_id: text(filter, "conversationId"),
        created_before: number(filter, "createdBefore"),
    }
}

/// Reads a page token: the `next` of the previous page.
pub(super) fn position(token: &JsValue) -> Option<Vec<f64>> {
    token.dyn_ref::<Array>().map(|token| token.iter().filter_map(|number| number.as_f64()).collect())
}
