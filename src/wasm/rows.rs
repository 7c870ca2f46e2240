//! The forms in which stored messages go to the package. Their bodies and headers stay JavaScript values.

use std::ops::Not;
use std::rc::Rc;

use serde::Serialize;

use super::history::RawHistory;
use crate::base::CollectVec;
use crate::model::archive::DropCause;
use crate::model::columns::Column;
use crate::model::history::Outage;
use crate::model::record::float;
use crate::model::{
    Awaited, DEFAULT, DelayedMessage, FailedAt, Obstacles, PendingMessage, PendingState, Precedents, Reason, Rows,
};
use crate::views::transmission::Unsent;
use crate::web::convert::Opaque;

/// Consecutive rows as one object of columns, which is cheaper to pass than one object per row. The package expands it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Batch<'a> {
    count: usize,
    status: u32,
    priority: u32,
    order: f64,
    sequence: f64,
    group_id: &'a str,
    handle: &'a str,
    conversation_id: &'a str,
    service_name: &'a str,
    contract: &'a str,
    key: Option<&'a str>,
    types: &'a Column<Rc<str>>,
    validations: &'a Column<&'static str>,
    ids: Opaque,
    times: &'a Column<f64>,
    headers: Opaque,
    bodies: Opaque,
    packings: Opaque,
    attempts: f64,
    retry_at: Option<f64>,
    last_error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<RawReason<'a>>,
    is_on_hold: bool,
    is_blocked: bool,
    reverse: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    archived_at: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<DropCause>,
    #[serde(skip_serializing_if = "Option::is_none")]
    queue: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from_service: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failed: Option<RawFailedAt<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    history: Option<RawHistory<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    precedents: Option<&'a Precedents>,
}

impl<'a> From<&'a Rows> for Batch<'a> {
    fn from(rows: &'a Rows) -> Self {
        let (archived_at, queue) = rows.archived.as_ref().map(|(at, queue)| (*at, &**queue)).unzip();
        Self {
            count: rows.count,
            status: rows.status.number(),
            priority: rows.priority,
            order: float(rows.order),
            sequence: float(rows.sequence),
            group_id: &rows.group_id,
            handle: &rows.handle,
            conversation_id: &rows.conversation_id,
            service_name: &rows.service_name,
            contract: &rows.contract,
            key: rows.key.as_deref(),
            types: &rows.types,
            validations: &rows.validations,
            ids: (&rows.ids).into(),
            times: &rows.times,
            headers: (&rows.headers).into(),
            bodies: (&rows.bodies).into(),
            packings: (&rows.packings).into(),
            attempts: float(rows.attempts()),
            retry_at: rows.retry_at(),
            last_error: rows.last_error(),
            reason: rows.reason().map(RawReason::from),
            is_on_hold: rows.is_on_hold(),
            is_blocked: rows.is_blocked(),
            reverse: rows.is_reversed,
            archived_at,
            cause: rows.cause,
            queue,
            from_service: rows.from_service.as_deref(),
            failed: rows.failed.as_deref().map(RawFailedAt::from),
            history: rows.history().map(RawHistory::from),
            precedents: rows.precedents(),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RawReason<'a> {
    kind: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    is_page: Option<bool>,
}

impl<'a> From<&'a Reason> for RawReason<'a> {
    fn from(Reason { kind, status, is_page }: &'a Reason) -> Self {
        Self { kind, status: *status, is_page: *is_page }
    }
}

#[derive(Serialize)]
struct RawFailedAt<'a> {
    queue: &'a str,
    name: &'a str,
    message: &'a str,
    stack: &'a str,
    endpoint: &'a str,
    at: f64,
    attempts: f64,
}

impl<'a> From<&'a FailedAt> for RawFailedAt<'a> {
    fn from(FailedAt { queue, error, stack, endpoint, at, attempts, .. }: &'a FailedAt) -> Self {
        Self { queue, name: &error.name, message: &error.message, stack, endpoint, at: *at, attempts: float(*attempts) }
    }
}

/// Each field is a call into JavaScript, so one that has its usual value is left out. `pendingMessage` fills it in.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RawPending<'a> {
    message_id: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    conversation_handle: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_type_name: Option<&'a str>,
    key: Option<&'a str>,
    body: Opaque,
    packing: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    headers: Option<Opaque>,
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    attempts: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<RawReason<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    due_at: Option<f64>,
    #[serde(skip_serializing_if = "Not::not")]
    running: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    reader: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    blocked_by: Option<&'a str>,
    #[serde(skip_serializing_if = "Not::not")]
    may_be_applied: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    obstacles: Option<RawObstacles<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    after: Vec<RawAwaited<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<u32>,
    #[serde(skip_serializing_if = "Not::not")]
    unordered: bool,
    #[serde(skip_serializing_if = "Not::not")]
    on_hold: bool,
    #[serde(skip_serializing_if = "Not::not")]
    returned: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time_to_live: Option<f64>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RawAwaited<'a> {
    queue: &'a str,
    key: &'a str,
    message_ids: Vec<&'a str>,
}

impl<'a> From<&'a Awaited> for RawAwaited<'a> {
    fn from(Awaited { dependency, message_ids }: &'a Awaited) -> Self {
        Self {
            queue: &dependency.queue,
            key: &dependency.key,
            message_ids: message_ids.iter().map(|id| &**id).collect_vec(),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RawObstacles<'a> {
    is_off: bool,
    is_activation_off: bool,
    is_leased: bool,
    awaits_turn: bool,
    paused: Vec<&'a str>,
    outages: &'a [Outage],
}

impl<'a> From<&'a Obstacles> for RawObstacles<'a> {
    fn from(obstacles: &'a Obstacles) -> Self {
        let Obstacles { is_off, is_activation_off, is_leased, awaits_turn, ref pauses, ref outages } = *obstacles;
        let paused = pauses.iter().map(|pause| &*pause.destination).collect_vec();
        Self { is_off, is_activation_off, is_leased, awaits_turn, paused, outages }
    }
}

impl<'a> From<&'a PendingMessage> for RawPending<'a> {
    fn from(message: &'a PendingMessage) -> Self {
        Self {
            message_id: &message.message_id,
            conversation_handle: message.conversation_handle(),
            message_type_name: Some(message.message_type_name()).filter(|name| *name != DEFAULT),
            key: message.key.as_deref(),
            body: (&message.body).into(),
            packing: message.packing,
            headers: (!message.headers.is_nothing()).then(|| (&message.headers).into()),
            state: (message.state != PendingState::Ready).then(|| message.state.name()),
            attempts: Some(message.attempts).filter(|attempts| *attempts > 0),
            last_error: message.last_error.as_deref(),
            reason: message.reason().map(RawReason::from),
            due_at: message.due_at,
            running: message.is_running(),
            reader: message.is_running().then_some(message.reader),
            blocked_by: message.blocked_by(),
            may_be_applied: message.may_be_applied(),
            obstacles: message.obstacles().map(RawObstacles::from),
            after: message.after().iter().map(RawAwaited::from).collect_vec(),
            priority: Some(message.priority()).filter(|priority| *priority != 5),
            unordered: !message.is_ordered(),
            on_hold: message.is_on_hold(),
            returned: message.is_returned(),
            expires_at: message.expires_at(),
            time_to_live: message.time_to_live(),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RawTransmissionRow<'a> {
    id: Opaque,
    headers: Opaque,
    conversation_handle: &'a str,
    to_service: &'a str,
    to_broker: Option<&'a str>,
    from_service: &'a str,
    contract: &'a str,
    enqueue_time: f64,
    message_sequence_number: u64,
    message_type: &'a str,
    is_conversation_error: bool,
    is_end_of_dialog: bool,
    priority: u32,
    attempts: u64,
    next_attempt: Option<f64>,
    transmission_status: &'a str,
    body: Opaque,
    packing: f64,
}

impl<'a> From<&'a Unsent> for RawTransmissionRow<'a> {
    fn from(Unsent { row, id, headers }: &'a Unsent) -> Self {
        Self {
            id: id.into(),
            headers: headers.into(),
            conversation_handle: &row.conversation_handle,
            to_service: &row.to_service,
            to_broker: row.to_broker.as_deref(),
            from_service: &row.from_service,
            contract: &row.contract,
            enqueue_time: row.enqueue_time,
            message_sequence_number: row.message_sequence_number,
            message_type: &row.message_type,
            is_conversation_error: row.is_conversation_error(),
            is_end_of_dialog: row.is_end_of_dialog(),
            priority: row.priority,
            attempts: row.attempts,
            next_attempt: row.next_attempt,
            transmission_status: &row.transmission_status,
            body: (&row.body).into(),
            packing: row.packing,
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RawDelayed<'a> {
    message_id: &'a str,
    destination: &'a str,
    time: f64,
    properties: &'a [(Rc<str>, Rc<str>)],
    headers: Option<Opaque>,
    body: Opaque,
    packing: u32,
    retries: f64,
}

impl<'a> From<&'a DelayedMessage> for RawDelayed<'a> {
    fn from(message: &'a DelayedMessage) -> Self {
        Self {
            message_id: &message.message_id,
            destination: &message.destination,
            time: message.time,
            properties: &message.properties,
            headers: message.headers.as_ref().map(Opaque::from),
            body: (&message.body.value).into(),
            packing: message.body.packing,
            retries: float(message.number_of_retries),
        }
    }
}
