//! `transmissionQueue`: messages that were sent but have not arrived, and why. It has no store of its own: rows for a
//! queue that is off are hidden at the receiver, and rows for a remote service are at the sender.

use std::rc::Rc;

use num_traits::ToPrimitive;

use super::{Extent, PAGE_BYTES, PAGE_ROWS, Page, View, Viewpoint};
use crate::base::{EndpointId, Instant, Result, Role, Value};
use crate::model::message::{self, count, system};
use crate::model::record::float;
use crate::model::{Class, Conversation, HeldEntry, Outgoing, OutgoingEntry, Run};
use crate::rules::local_delivery::is_local;
use crate::runtime::driver::{Driver, SCOPE};
use crate::store::StoreName;
use crate::work::{Interrupt, VerbResult, Work};

/// A row of the transmission queue, as `sys.transmission_queue` shows it.
#[derive(Clone, Debug, PartialEq)]
pub struct TransmissionRow {
    /// The endpoint that sent it.
    pub conversation_handle: Rc<str>,
    /// To which service.
    pub to_service: Rc<str>,
    /// The target broker, if known.
    pub to_broker: Option<Rc<str>>,
    /// From which service.
    pub from_service: Rc<str>,
    /// The contract.
    pub contract: Rc<str>,
    /// When it was sent.
    pub enqueue_time: Instant,
    /// Its number.
    pub message_sequence_number: u64,
    /// Its type.
    pub message_type: Rc<str>,
    /// Of the sending endpoint, 1 to 10.
    pub priority: u32,
    /// Consecutive failed attempts of the sending endpoint. All of its rows show the same count.
    pub attempts: u64,
    /// When the sending endpoint's back-off ends.
    pub next_attempt: Option<Instant>,
    /// Why it is still here. Empty if it was not tried.
    pub transmission_status: Rc<str>,
    /// The body, and how it is packed.
    pub body: Value,
    /// See [`crate::base::Body`].
    pub packing: f64,
}

impl TransmissionRow {
    /// It is an Error.
    pub fn is_conversation_error(&self) -> bool {
        *self.message_type == *system::ERROR
    }

    /// It is an EndDialog.
    pub fn is_end_of_dialog(&self) -> bool {
        *self.message_type == *system::END_DIALOG
    }
}

/// A row with what only the package shows. Programs may construct a [`TransmissionRow`], so that gets no new field.
#[derive(Debug)]
#[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "it is for the JavaScript boundary"))]
pub(crate) struct Unsent {
    pub(crate) row: TransmissionRow,
    /// 16 bytes.
    pub(crate) id: Value,
    pub(crate) headers: Value,
}

/// The kinds of rows that wait at an endpoint. While its queue is off: messages for it, the peer's Error, and the
/// broker's own system messages. `OUTGOING`: the messages it sent, which wait for transmission.
const HELD: u64 = 0;
const HELD_ERROR: u64 = 1;
const HELD_OWN: u64 = 2;
const OUTGOING: u64 = 3;
const KINDS: u64 = 4;

/// The rows of one kind at one side, as a number that a position can hold.
fn part(side: EndpointId, kind: u64) -> f64 {
    float(side.number() * KINDS + kind)
}

/// How many rows and bytes a page still takes.
type Room = (u64, f64);

/// The messages that wait to be transmitted, of one sending endpoint or of all.
pub(crate) struct TransmissionQueue(pub(crate) Option<Rc<str>>);

impl View for TransmissionQueue {
    type Output = Page<Unsent>;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.read(&SCOPE, async |driver| {
            transmission_queue(driver, self.0.as_deref(), from.position, from.extent).await
        })
        .await
    }
}

/// Rows that wait because the queue of their target is off, then those that wait for their transmission.
///
/// A position lists the parts that are left, in reverse, and then the next row's number. It is not an index key,
/// because an outgoing entry moves back with each acknowledgement, and its rows would be shown twice.
async fn transmission_queue(
    driver: &mut Driver<'_>,
    sender: Option<&str>,
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<Page<Unsent>> {
    let (mut from, mut parts) = match position.and_then(<[f64]>::split_last) {
        Some((from, parts)) => (from.to_u64().unwrap_or(0), parts.to_vec()),
        None => (0, driver.look(|work| parts(work, sender)).await?),
    };
    let (mut rows, mut room) = (Vec::new(), (PAGE_ROWS, PAGE_BYTES));
    let omits_unreadable = driver.omits_unreadable;
    while let Some(part) = parts.last().and_then(ToPrimitive::to_u64) {
        let read = driver.look(|work| read(work, part, from, room, omits_unreadable)).await?;
        driver.reads.clear();
        rows.extend(read.rows);
        (from, room) = (read.next.unwrap_or(0), read.room);
        match (read.next, extent) {
            (None, _) => _ = parts.pop(),
            (Some(_), Extent::All) => room = (PAGE_ROWS, PAGE_BYTES),
            (Some(next), Extent::Page) => {
                parts.push(float(next));
                return Ok(Page { rows, next: Some(parts) });
            }
        }
    }
    Ok(Page { rows, next: None })
}

/// The parts that may have rows, the last one first.
fn parts(work: &mut Work<'_>, sender: Option<&str>) -> VerbResult<Vec<f64>> {
    // A stale catalogue may lack a queue that holds messages back.
    work.queue(crate::model::FIRST_QUEUE)?;
    if let Some(handle) = sender {
        let Some((conversation, role)) = work.find(handle)? else { return Ok(Vec::new()) };
        let (own, peer) = (conversation.id_of(role), conversation.id_of(partner(&conversation, role)));
        return Ok(vec![part(own, OUTGOING), part(own, HELD_OWN), part(peer, HELD_ERROR), part(peer, HELD)]);
    }
    let mut parts = Vec::new();
    for queue in Rc::clone(&work.catalog).queues.values() {
        for entry in work.read_range(StoreName::Turns, HeldEntry::of_queue(queue.number), None, HeldEntry::read)? {
            parts.extend((HELD..=HELD_OWN).map(|kind| part(entry.side, kind)));
        }
    }
    for entry in work.read_range(StoreName::Turns, OutgoingEntry::all(), None, OutgoingEntry::read)? {
        parts.push(part(entry.side, OUTGOING));
    }
    parts.reverse();
    Ok(parts)
}

/// The peer's role. A lane has only one endpoint, which stands in for its senders.
fn partner(conversation: &Conversation, role: Role) -> Role {
    if conversation.lane.is_some() { role } else { role.other() }
}

/// The rows of a part that fit into a page.
struct Read {
    rows: Vec<Unsent>,
    room: Room,
    /// The number to go on with; `None`: the part has no more rows.
    next: Option<u64>,
}

fn read(work: &mut Work<'_>, part: u64, from: u64, room: Room, omits_unreadable: bool) -> VerbResult<Read> {
    let (id, kind) = (EndpointId::from_number(part / KINDS), part % KINDS);
    let mut read = Read { rows: Vec::new(), room, next: None };
    let Some(conversation) = work.conversation(id.conversation)? else { return Ok(read) };
    let Some(side) = conversation.side(id.role) else { return Ok(read) };
    let system = || side.system.iter().filter(|row| row.held && row.own == (kind == HELD_OWN)).map(|row| row.number);
    let outgoing = side.outgoing.as_ref().filter(|outgoing| kind == OUTGOING && outgoing.entry.is_some());
    let (class, first, end) = match kind {
        HELD => (Class::Received, side.visible_end(), side.next_expected),
        OUTGOING => (Class::Sent, outgoing.map_or(side.next_send, |outgoing| outgoing.acknowledged), side.next_send),
        _ => (Class::System, system().min().unwrap_or(side.next_system), side.next_system),
    };
    let numbers = first.max(from)..end.min(first.max(from) + room.0);
    read.next = (numbers.end < end).then_some(numbers.end);
    if numbers.is_empty() {
        return Ok(read);
    }
    let reason = match outgoing {
        Some(outgoing) => status(work, &conversation, id.role, outgoing)?,
        None => format!("The queue \"{}\" of the target service is off.", work.queue_of(side.service)?.name).into(),
    };
    let sender = if kind < HELD_OWN { partner(&conversation, id.role) } else { id.role };
    let range = message::keys_between(id, class, numbers.start, numbers.end + count(message::RUN_ROWS));
    let read_run = |record: &Value| match Run::read(record) {
        Err(_) if omits_unreadable => Ok(None),
        run => run.map(Some),
    };
    let runs = work.read_range(StoreName::Messages, range, room.0.to_u32(), read_run);
    let runs = runs.map_err(|interrupt| interrupt.about(&conversation.handle(id.role)))?;
    let mut is_missing = false;
    for (run, index) in runs.iter().flatten().flat_map(|run| (0..run.count).map(move |index| (run, index))) {
        let number = run.first() + count(index);
        let is_there = match class {
            Class::System => system().any(|held| held == number),
            _ => side.skip_gap(number) == number,
        };
        if !numbers.contains(&number) || !is_there {
            continue;
        }
        if read.room.1 <= 0.0 {
            read.next = Some(number);
            break;
        }
        read.room = (read.room.0.saturating_sub(1), read.room.1 - run.size_of(index));
        let mut row = row(&conversation, sender, run, index, &reason);
        if kind == HELD_OWN {
            row.to_service = Rc::clone(&row.from_service);
        }
        if run.large_between(index, index + 1).next().is_some() {
            match work.get(StoreName::Bodies, message::key(id, class, number)) {
                Ok(Some(body)) => row.body = body,
                // A lost body is undefined, with nothing to decode.
                Ok(None) => row.packing = 0.0,
                // The missing bodies are read together.
                Err(Interrupt::NeedsRead) => is_missing = true,
                Err(interrupt) => return Err(interrupt),
            }
        }
        let id = run.columns.ids.byte_slice(index * 16, index * 16 + 16);
        read.rows.push(Unsent { row, id, headers: run.columns.headers.item(index) });
    }
    if is_missing { Err(Interrupt::NeedsRead) } else { Ok(read) }
}

/// Why a side's own messages are still here.
fn status(work: &mut Work<'_>, conversation: &Conversation, role: Role, outgoing: &Outgoing) -> VerbResult<Rc<str>> {
    Ok(match &*outgoing.reason {
        "" if outgoing.handed > outgoing.acknowledged => "It was handed over, and has not been acknowledged.".into(),
        "" => match conversation.service(role.other()) {
            service if is_local(work, conversation)? => {
                format!("The service \"{service}\" was defined meanwhile: it comes in.").into()
            }
            service if work.context.routes.leads_to(service) => "".into(),
            service => format!("There is no service \"{service}\" here and no route to it.").into(),
        },
        reason => reason.into(),
    })
}

fn row(conversation: &Conversation, sender: Role, run: &Run, index: usize, reason: &Rc<str>) -> TransmissionRow {
    let side = conversation.side(sender);
    let outgoing = side.and_then(|side| side.outgoing.as_ref());
    let base = conversation.lane.as_ref().map_or(0, |lane| lane.base);
    TransmissionRow {
        conversation_handle: conversation.handle(sender),
        to_service: Rc::clone(conversation.service(sender.other())),
        to_broker: conversation.far_broker.clone().or_else(|| conversation.to_broker.clone()),
        from_service: Rc::clone(conversation.service(sender)),
        contract: Rc::clone(&conversation.contract),
        enqueue_time: run.times.get(index).copied().unwrap_or_default(),
        message_sequence_number: (run.sequence + if run.class == Class::System { 0 } else { count(index) })
            .saturating_sub(base),
        message_type: run.columns.types.get(index).cloned().unwrap_or_else(|| "".into()),
        priority: side.map_or(5, |side| side.priority),
        attempts: outgoing.map_or(0, |outgoing| outgoing.attempts),
        next_attempt: outgoing.and_then(Outgoing::next_attempt),
        transmission_status: Rc::clone(reason),
        body: run.columns.bodies.item(index),
        packing: run.columns.packings.item(index).number().unwrap_or(0.0),
    }
}
