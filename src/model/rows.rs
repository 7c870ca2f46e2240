//! Queue rows as a reader gets them: columns of one conversation, which the caller expands to messages.

use std::any::Any;
use std::rc::Rc;

use crate::base::{CollectVec, Decoded, EndpointId, Instant, Role, Value};
use crate::model::archive::DropCause;
use crate::model::attempts::Retry;
use crate::model::columns::Column;
use crate::model::conversation::Conversation;
use crate::model::conversation::endpoint::EndpointRecord;
use crate::model::definitions::DEFAULT;
use crate::model::definitions::catalog::Catalog;
use crate::model::failure::FailedAt;
use crate::model::history::{History, Precedents};
use crate::model::lane::LaneRecord;
use crate::model::message::{Class, Run, Status, count, system};
use crate::model::reason::Reason;

/// An endpoint, and the class and number of one of its rows.
pub(crate) type RowAddress = (EndpointId, (Class, u64));

/// How many rows have ever arrived at an endpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Arrivals {
    pub(crate) system: u64,
    in_sequence: u64,
}

impl Arrivals {
    pub(crate) fn of(side: &EndpointRecord) -> Self {
        Self { system: side.next_system, in_sequence: side.next_expected }
    }
}

/// Consecutive rows of a queue with the same conversation and status. Orders and sequence numbers rise by one.
#[derive(Clone, Debug)]
pub struct Rows {
    /// How many.
    pub count: usize,
    /// The status of all rows.
    pub status: Status,
    /// The endpoint's priority, 1 to 10.
    pub priority: u32,
    /// The queuing order of the first.
    pub order: u64,
    /// The sequence number of the first.
    pub sequence: u64,
    /// The group of the endpoint.
    pub group_id: Rc<str>,
    /// The endpoint.
    pub handle: Rc<str>,
    /// Shared by both ends.
    pub conversation_id: Rc<str>,
    /// The service that they are addressed to.
    pub service_name: Rc<str>,
    /// The conversation's contract.
    pub contract: Rc<str>,
    /// The key that they were enqueued with.
    pub key: Option<Rc<str>>,
    /// 16 bytes a row.
    pub ids: Value,
    /// A list, or null if no row has headers.
    pub headers: Value,
    /// A list.
    pub bodies: Value,
    /// A list, or null if all are 0.
    pub packings: Value,
    /// Whether the rows are to be returned last to first.
    pub is_reversed: bool,
    /// Of archived rows: when, and from which queue.
    pub archived: Option<(Instant, Rc<str>)>,
    /// Of archived rows: why the broker dropped them, if it did.
    pub cause: Option<DropCause>,
    /// Of archived rows: the service that sent them, which no endpoint may be left to tell.
    pub(crate) from_service: Option<Rc<str>>,
    /// The class and number of the first row.
    pub(crate) first: (Class, u64),
    /// The retry state of the first row. Only an endpoint's first unread row has one.
    pub(crate) retry: Option<Box<Retry>>,
    is_blocked: bool,
    pub(crate) is_in_lane: bool,
    pub(crate) arrivals: Arrivals,
    /// Of rows that activation receives: what is known about earlier attempts.
    pub(crate) history: Option<Box<History>>,
    pub(crate) precedents: Option<Box<Precedents>>,
    /// What the owner of the queue has read with them.
    pub(crate) attachment: Option<Rc<dyn Any>>,
    /// Of a message in the error queue, or in the list of failed ones: where and how it failed.
    pub(crate) failed: Option<Rc<FailedAt>>,
    pub(crate) types: Column<Rc<str>>,
    pub(crate) validations: Column<&'static str>,
    pub(crate) times: Column<Instant>,
    /// As the run has them. The lane knows better for a row that waited for a dependency.
    pub(crate) expires: Column<Instant>,
}

impl Rows {
    /// Rows `from` (included) to `to` (excluded) of a run.
    pub(crate) fn of(catalog: &Catalog, owner: &Owner, run: &Run, from: usize, to: usize, status: Status) -> Self {
        let types = run.columns.types.slice(from, to);
        // In a lane, the queue's `body` option is the validation of the DEFAULT message type.
        let lane_validation =
            owner.lane.as_ref().and_then(|_| catalog.queues.get(&owner.service)).map(|queue| queue.body);
        let letter = |name: &Rc<str>| {
            if let Some(body) = lane_validation.filter(|_| **name == *DEFAULT) {
                return body.letter();
            }
            catalog.message_types.get(name).map_or_else(|| system_validation(name), |known| known.validation.letter())
        };
        let validations = match &types {
            Column::Same(name) => Column::Same(letter(name)),
            Column::Each(names) => Column::Each(names.iter().map(letter).collect_vec()),
        };
        let base = owner.lane.as_ref().map_or(0, |lane| lane.base);
        // A run that is used whole needs no copy of its columns.
        let whole = from == 0 && to == run.count;
        let cut = |column: &Value| if whole || column.is_null() { column.clone() } else { column.slice(from, to) };
        let first = (run.class, run.first() + count(from));
        let retry = owner.retries.iter().find(|retry| retry.row == first).cloned().map(Box::new);
        let mut headers = cut(&run.columns.headers);
        if let Some(retry) = retry.as_ref().filter(|retry| !retry.headers.is_undefined()) {
            let own = Value::list((0..to.saturating_sub(from)).map(|index| headers.item(index)).collect_vec());
            headers = own.with_item(0, headers.item(0).merged(&retry.headers));
        }
        Self {
            count: to.saturating_sub(from),
            status,
            priority: owner.priority,
            order: run.first_order + count(from),
            // System rows are numbered separately, and show the sequence number at which they arrived.
            sequence: (run.sequence + if run.class == Class::System { 0 } else { count(from) }).saturating_sub(base),
            group_id: Rc::clone(&owner.group_id),
            handle: Rc::clone(&owner.handle),
            conversation_id: Rc::clone(&owner.conversation_id),
            service_name: Rc::clone(if status == Status::RetainedSent { &owner.far_service } else { &owner.service }),
            contract: Rc::clone(&owner.contract),
            key: owner.lane.as_ref().and_then(LaneRecord::enqueue_key).cloned(),
            ids: if whole { run.columns.ids.clone() } else { run.columns.ids.byte_slice(from * 16, to * 16) },
            headers,
            bodies: cut(&run.columns.bodies),
            packings: cut(&run.columns.packings),
            is_reversed: false,
            archived: None,
            cause: None,
            from_service: None,
            history: None,
            precedents: None,
            attachment: None,
            failed: owner.lane.as_ref().and_then(|lane| lane.failed.clone()),
            first,
            retry,
            is_blocked: owner.is_blocked,
            is_in_lane: owner.lane.is_some(),
            arrivals: owner.arrivals,
            types,
            validations,
            times: run.times.slice(from, to),
            expires: run.expires.slice(from, to),
        }
    }

    /// Puts a large body, which is stored separately, into row `index`.
    pub(crate) fn with_body(mut self, index: usize, body: Value) -> Self {
        self.bodies = self.bodies.with_item(index, body);
        self
    }

    /// Of the first row: attempts of handlers that have failed.
    pub fn attempts(&self) -> u64 {
        self.retry.as_ref().map_or(0, |retry| retry.attempts)
    }

    /// Of the first row: when it will be tried again.
    pub fn retry_at(&self) -> Option<Instant> {
        self.retry.as_deref().and_then(Retry::retry_at)
    }

    /// Whether the first row is on hold: see [`Recovered::is_on_hold`](crate::model::Recovered::is_on_hold).
    pub fn is_on_hold(&self) -> bool {
        self.retry.as_ref().is_some_and(|retry| retry.is_on_hold())
    }

    /// Whether their lane gives readers nothing, because its first message waits for a dependency.
    pub fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// Of the first row: what the last attempt failed with.
    pub fn last_error(&self) -> Option<&str> {
        self.retry.as_ref().and_then(|retry| retry.error.as_deref())
    }

    /// The kind of [`last_error`](Self::last_error). `None` if version 0.3.0 or an earlier one has stored that.
    pub fn reason(&self) -> Option<&Reason> {
        self.retry.as_ref()?.reason.as_ref()
    }

    /// What is known about earlier attempts. Only the first rows of a receive with
    /// [`activated`](crate::verbs::ReceiveOptions::activated) have it, and only if there is something to know.
    pub fn history(&self) -> Option<&History> {
        self.history.as_deref()
    }

    /// More about earlier attempts. The same rows have it as have a [`history`](Self::history).
    pub fn precedents(&self) -> Option<&Precedents> {
        self.precedents.as_deref()
    }

    /// Where each row is stored.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = Option<RowAddress>> {
        let side = Decoded::parse(&self.handle).map(|decoded| decoded.side);
        let (class, first) = self.first;
        (0..self.count).map(move |index| Some((side?, (class, first + count(index)))))
    }

    /// Where and how this message has failed. A timer on its lane has none.
    pub(crate) fn failure(&self) -> Option<&Rc<FailedAt>> {
        self.failed.as_ref().filter(|_| self.first.0 != Class::System)
    }

    /// [`failure`](Self::failure), if it came from this queue.
    pub(crate) fn failure_in(&self, queue: &str) -> Option<&FailedAt> {
        self.failure().map(Rc::as_ref).filter(|failed| *failed.queue == *queue)
    }

    /// One message a row.
    pub fn messages(&self) -> Vec<Message> {
        let mut messages: Vec<Message> = self.in_queuing_order().collect_vec();
        if self.is_reversed {
            messages.reverse();
        }
        messages
    }

    pub(crate) fn in_queuing_order(&self) -> impl Iterator<Item = Message> {
        let ids = self.ids.bytes().unwrap_or_default();
        let id = move |index: usize| ids.as_chunks().0.get(index).copied().map(uuid::Uuid::from_bytes);
        let [mut headers, mut bodies, mut packings] =
            [&self.headers, &self.bodies, &self.packings].map(|column| column.items().into_iter());
        (0..self.count).map(move |index| Message {
            status: self.status,
            priority: self.priority,
            queuing_order: self.order + count(index),
            conversation_group_id: Rc::clone(&self.group_id),
            conversation_handle: Rc::clone(&self.handle),
            conversation_id: Rc::clone(&self.conversation_id),
            message_sequence_number: self.sequence + count(index),
            service_name: Rc::clone(&self.service_name),
            service_contract_name: Rc::clone(&self.contract),
            key: self.key.clone(),
            message_type_name: self.types.get(index).cloned().unwrap_or_else(|| "".into()),
            validation: self.validations.get(index).copied().unwrap_or("N"),
            message_id: crate::base::ids::text(id(index).unwrap_or_default()),
            message_enqueue_time: self.times.get(index).copied().unwrap_or_default(),
            headers: headers.next().unwrap_or_default(),
            body: bodies.next().unwrap_or_default(),
            packing: packings.next().and_then(|packing| packing.number()).unwrap_or(0.0),
            attempts: if index == 0 { self.attempts() } else { 0 },
            retry_at: self.retry_at().filter(|_| index == 0),
            failed_queue: self.failed.as_ref().map(|failed| Rc::clone(&failed.queue)),
            last_error: self.last_error().filter(|_| index == 0).map(Rc::from),
        })
    }
}

/// What the rows of one side have in common.
#[derive(Clone, Debug, Default)]
pub(crate) struct Owner {
    pub(crate) priority: u32,
    pub(crate) group_id: Rc<str>,
    pub(crate) handle: Rc<str>,
    pub(crate) conversation_id: Rc<str>,
    pub(crate) service: Rc<str>,
    pub(crate) far_service: Rc<str>,
    pub(crate) contract: Rc<str>,
    /// Set if the conversation is a lane.
    pub(crate) lane: Option<LaneRecord>,
    pub(crate) retries: Vec<Retry>,
    pub(crate) is_blocked: bool,
    pub(crate) arrivals: Arrivals,
}

impl Owner {
    pub(crate) fn of(conversation: &Conversation, role: Role) -> Self {
        Self {
            priority: conversation.side(role).map_or(5, |side| side.priority),
            group_id: conversation.group(role),
            handle: conversation.handle(role),
            conversation_id: Rc::clone(&conversation.id),
            service: Rc::clone(conversation.service(role)),
            far_service: Rc::clone(conversation.service(role.other())),
            contract: Rc::clone(&conversation.contract),
            lane: conversation.lane.clone(),
            is_blocked: conversation.side(role).is_some_and(|side| side.is_blocked()),
            arrivals: conversation.side(role).map(Arrivals::of).unwrap_or_default(),
            retries: conversation
                .side(role)
                .iter()
                .flat_map(|side| side.passing.iter().chain(side.retries()))
                .cloned()
                .collect_vec(),
        }
    }
}

/// System message types are not in the catalog. Error has a JSON body, EndDialog none, and DialogTimer any.
fn system_validation(message_type: &str) -> &'static str {
    match message_type {
        system::ERROR => "J",
        system::END_DIALOG => "E",
        _ => "N",
    }
}

/// A queue row, with Service Broker's columns.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// 0 retained received, 1 ready, 2 not yet complete, 3 retained sent. A row that RECEIVE gives is 0.
    pub status: Status,
    /// The endpoint's priority, 1 to 10.
    pub priority: u32,
    /// Rises in a queue.
    pub queuing_order: u64,
    /// The group of the endpoint.
    pub conversation_group_id: Rc<str>,
    /// The endpoint.
    pub conversation_handle: Rc<str>,
    /// Shared by both ends.
    pub conversation_id: Rc<str>,
    /// Per conversation and direction, from 0.
    pub message_sequence_number: u64,
    /// The service that it is addressed to.
    pub service_name: Rc<str>,
    /// The conversation's contract.
    pub service_contract_name: Rc<str>,
    /// The key that it was enqueued with.
    pub key: Option<Rc<str>>,
    /// Its message type.
    pub message_type_name: Rc<str>,
    /// N none, E empty, J json, S schema.
    pub validation: &'static str,
    /// The same at every attempt.
    pub message_id: Rc<str>,
    /// When it was enqueued, in milliseconds since 1970.
    pub message_enqueue_time: Instant,
    /// A plain object of texts, or undefined.
    pub headers: Value,
    /// The body, as it was stored.
    pub body: Value,
    /// How the body is packed: see [`crate::base::Body`].
    pub packing: f64,
    /// Attempts of handlers that have failed.
    pub attempts: u64,
    /// When it will be tried again, while its conversation waits for that.
    pub retry_at: Option<Instant>,
    /// What the last attempt failed with.
    pub last_error: Option<Rc<str>>,
    /// Of a message in the error queue: the queue that it failed in.
    pub failed_queue: Option<Rc<str>>,
}
