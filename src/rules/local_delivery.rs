//! Delivery to a peer in this broker: at once, or late, when the target service is defined after messages were sent.
//!
//! Late delivery runs from a due row and moves a bounded batch per commit. So a conversation may already be local while
//! earlier messages still await transmission; new ones queue behind them ([`Conversation::transmits`]).

use std::collections::VecDeque;
use std::rc::Rc;

use crate::base::{CollectVec, EndpointId, Error, Role, Value};
use crate::model::message::{count, system};
use crate::model::{
    Class, Conversation, Due, DueKind, EndpointRecord, FIRST_QUEUE, OutgoingEntry, Row, Run, State, ready_index,
};
use crate::rules::dropped::{CONTRACT_NOT_ACCEPTED, HAS_ENDED, IS_GONE, NOT_ACCEPTED, Tail, Why, drop_rows};
use crate::rules::repair::quarantine;
use crate::rules::run_reader::{copy_row, missing, read_runs};
use crate::rules::send::drop_unsent;
use crate::rules::{arrival, clock_skew, retention, sweep};
use crate::store::{Bound, Key, StoreName};
use crate::work::{Interrupt, VerbResult, Work};

/// Limits of one late-delivery commit: outgoing entries examined, and runs moved.
const ENTRIES: u32 = 64;
const RUNS: u64 = 64;

/// Whether the target service is in this broker.
pub(crate) fn is_local(work: &mut Work<'_>, conversation: &Conversation) -> VerbResult<bool> {
    let here = conversation
        .to_broker
        .as_deref()
        .is_none_or(|broker| broker == "current" || *broker == *work.context.instance_id);
    // A conversation stays remote once a remote broker may know of it.
    let was_handed =
        |role| conversation.side(role).and_then(|side| side.outgoing.as_ref()).is_some_and(|sent| sent.handed > 0);
    if conversation.far_broker.is_some() || was_handed(Role::Initiator) || was_handed(Role::Target) {
        return Ok(false);
    }
    if here && !work.catalog.services.contains_key(&conversation.target_service) {
        work.queue(FIRST_QUEUE)?;
    }
    Ok(here && work.catalog.services.contains_key(&conversation.target_service))
}

/// Puts rows straight into the queue of the local peer.
pub(crate) fn deliver(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    rows: Vec<Row>,
) -> VerbResult<()> {
    let peer = role.other();
    let sequence = conversation.require_side(role)?.next_send.saturating_sub(count(rows.len()));
    let is_first = role == Role::Initiator && conversation.target.is_none() && sequence == 0;
    if is_first && !open_target(work, conversation)? {
        drop_rows(work, conversation, role, (sequence, rows), NOT_ACCEPTED)?;
        return refuse(work, conversation, role);
    }
    match conversation.side(peer).map(|side| (side.state, side.service)) {
        Some((State::DisconnectedOutbound, service)) => {
            work.queue_of(service)?;
            drop_rows(work, conversation, role, (sequence, rows), HAS_ENDED)?;
        }
        Some(_) => arrival::arrive(work, conversation, peer, rows, false)?,
        None => {
            drop_rows(work, conversation, role, (sequence, rows), IS_GONE)?;
            fail_peer_gone(work, conversation, role)?;
        }
    }
    Ok(())
}

/// Creates the target endpoint, with its own group and priority. Returns false if the service refuses the contract.
fn open_target(work: &mut Work<'_>, conversation: &mut Conversation) -> VerbResult<bool> {
    let service = work.look_up(|catalog| catalog.service(&conversation.target_service))?;
    // Reading the queue's record detects a stale catalog.
    work.queue_of(service.number)?;
    if !service.contracts.contains(&conversation.contract) {
        return Ok(false);
    }
    let priority =
        work.catalog.priority(&conversation.contract, &conversation.target_service, &conversation.initiator_service);
    conversation.target = Some(EndpointRecord::new(service.number, State::Conversing, priority, None));
    work.move_state(conversation, Role::Target, service.number, None, Some(State::Conversing))?;
    Ok(true)
}

/// Gives the sender an Error saying that the contract is not accepted.
fn refuse(work: &mut Work<'_>, conversation: &mut Conversation, role: Role) -> VerbResult<()> {
    let description = format!(
        "The service \"{}\" does not accept the contract \"{}\".",
        conversation.target_service, conversation.contract
    );
    arrival::fail(work, conversation, role, CONTRACT_NOT_ACCEPTED, &description)
}

fn fail_peer_gone(work: &mut Work<'_>, conversation: &mut Conversation, role: Role) -> VerbResult<()> {
    arrival::fail(work, conversation, role, -8462, "The far endpoint of the conversation is gone.")
}

/// Starts late delivery, because new services are being defined. The due row holds a cursor over the outgoing entries,
/// which stays before a conversation until all its rows are delivered.
pub(crate) fn deliver_later(work: &mut Work<'_>) -> VerbResult<()> {
    if !work.get_keys(StoreName::Turns, OutgoingEntry::all(), Some(1))?.is_empty() {
        let stamp = clock_skew::begin(work)?;
        let due = Due { at: work.now, stamp, kind: DueKind::Delivery, number: 0 };
        work.put_due(&due, record(None));
    }
    Ok(())
}

fn record(cursor: Option<&Key>) -> Value {
    Value::list(vec![Value::from(1u32), cursor.map(Key::to_value).unwrap_or_default()])
}

/// How many rows a batch has delivered, and whether it was the last.
pub(crate) enum Progress {
    Done(u64),
    Partial(u64),
}

/// Delivers the next batch.
pub(crate) fn deliver_batch(work: &mut Work<'_>, due: &Due) -> VerbResult<Progress> {
    // Detects a stale catalog.
    work.queue(FIRST_QUEUE)?;
    let mut cursor = work.get(StoreName::Due, due.key())?.and_then(|record| Key::from_value(&record.item(1)));
    let mut range = OutgoingEntry::all();
    if let Some(cursor) = &cursor {
        range.lower = Bound::Excluding(cursor.clone());
    }
    let entries = work.get_keys(StoreName::Turns, range, Some(ENTRIES))?;
    let entries: Vec<Key> = entries.iter().filter_map(Key::from_value).collect_vec();
    let mut rows = 0;
    let mut is_more = count(entries.len()) == u64::from(ENTRIES);
    for (entry, share) in entries.iter().zip(shares(work, &entries)?) {
        let is_done = match share {
            Share::Nothing => true,
            Share::Rows(arriving) => {
                let is_last = arriving.is_last;
                rows += deliver_waiting(work, arriving)?;
                is_last
            }
            // Skip the entry if the repair failed or changed nothing. Otherwise it would be retried forever.
            Share::Unreadable(error) => {
                let effects = work.changes.effects;
                !quarantine(work, &error)? || work.changes.effects == effects
            }
            Share::Later => false,
        };
        if !is_done {
            is_more = true;
            break;
        }
        cursor = Some(entry.clone());
    }
    if is_more {
        work.put_due(due, record(cursor.as_ref()));
        return Ok(Progress::Partial(rows));
    }
    Ok(Progress::Done(rows))
}

/// What one outgoing entry contributes to a batch.
enum Share {
    Nothing,
    Rows(Arriving),
    Unreadable(Error),
    /// The batch has reached its limit of runs.
    Later,
}

/// The rows of one sender that this batch delivers.
struct Arriving {
    id: EndpointId,
    runs: VecDeque<Rc<Run>>,
    rows: Vec<Row>,
    /// The sender has no more rows waiting.
    is_last: bool,
}

/// Reads the share of each entry, all in the same read phases.
fn shares(work: &mut Work<'_>, entries: &[Key]) -> VerbResult<Vec<Share>> {
    let sides: Vec<EndpointId> = entries.iter().filter_map(ready_index::side_of).collect_vec();
    work.need(sides.iter().map(|side| side.conversation), [])?;
    let (mut shares, mut left, mut is_missing) = (Vec::new(), RUNS, false);
    for id in sides {
        if left == 0 {
            shares.push(Share::Later);
            break;
        }
        match Arriving::read(work, id, &mut left) {
            Err(Interrupt::NeedsRead) => is_missing = true,
            Err(Interrupt::Failed(error)) if error.is_corrupt() => shares.push(Share::Unreadable(error)),
            rows => shares.push(rows?.map_or(Share::Nothing, Share::Rows)),
        }
    }
    if is_missing { Err(Interrupt::NeedsRead) } else { Ok(shares) }
}

impl Arriving {
    fn read(work: &mut Work<'_>, id: EndpointId, left: &mut u64) -> VerbResult<Option<Self>> {
        // An entry that damage has left behind is skipped.
        let Some(conversation) = work.conversation(id.conversation)? else { return Ok(None) };
        let Some(side) = conversation.side(id.role) else { return Ok(None) };
        let Some(outgoing) = side.outgoing.as_ref().filter(|outgoing| outgoing.entry.is_some()) else {
            return Ok(None);
        };
        if !is_local(work, &conversation)? {
            return Ok(None);
        }
        let limit = side.runs.max(1).min(*left);
        *left -= limit;
        let runs = read_runs(work, (id, Class::Sent), outgoing.acknowledged, limit)?;
        let (mut rows, mut next, mut is_missing, mut problem) = (Vec::new(), outgoing.acknowledged, false, None);
        'runs: for run in &runs {
            // The run's first rows may already be delivered or quarantined.
            let Some(from) = next.checked_sub(run.first()).and_then(|from| usize::try_from(from).ok()) else { break };
            for index in from..run.count {
                match copy_row(run, work, index) {
                    Ok(row) => rows.push(row),
                    Err(Interrupt::NeedsRead) => is_missing = true,
                    Err(Interrupt::Failed(error)) if error.is_corrupt() => {
                        problem = Some(error);
                        break 'runs;
                    }
                    Err(interrupt) => return Err(interrupt),
                }
                next += 1;
            }
        }
        if is_missing {
            return Err(Interrupt::NeedsRead);
        }
        if rows.is_empty() {
            // Fail only if no row precedes the unreadable one. Otherwise deliver those, and the next batch meets it.
            return Err(problem.unwrap_or_else(|| missing((id, Class::Sent), next)).into());
        }
        let is_last = next >= side.next_send;
        Ok(Some(Self { id, runs, rows, is_last }))
    }
}

/// Delivers, in order, rows that have waited for the target service. Returns their count.
fn deliver_waiting(work: &mut Work<'_>, Arriving { id, runs, rows, .. }: Arriving) -> VerbResult<u64> {
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(0) };
    let (role, peer) = (id.role, id.role.other());
    let is_first = conversation.local.replace(true) == Some(false)
        && conversation.target.is_none()
        && conversation.side(role).and_then(|side| side.outgoing.as_ref()).is_some_and(|sent| sent.acknowledged == 0);
    let is_refused = is_first && !open_target(work, &mut conversation)?;
    let mut moved = 0;
    if let Some(state) = conversation.side(peer).map(|side| side.state) {
        moved = count(rows.len());
        let kind = rows.last().map(|row| row.message_type.clone()).unwrap_or_else(|| "".into());
        let sequence = conversation.require_side(role)?.outgoing.as_ref().map_or(0, |sent| sent.acknowledged);
        if state == State::DisconnectedOutbound {
            drop_rows(work, &conversation, role, (sequence, rows), HAS_ENDED)?;
        } else if &*kind == system::ERROR {
            // END WITH ERROR has dropped all earlier rows, so the Error is the only one.
            for row in rows {
                arrival::arrive_error(work, &mut conversation, peer, row, sequence)?;
            }
        } else {
            arrival::arrive(work, &mut conversation, peer, rows, &*kind == system::END_DIALOG)?;
        }
        acknowledge(work, &mut conversation, role, &runs, moved)?;
    } else if conversation.side(role).is_some_and(|side| side.state == State::DisconnectedOutbound) {
        drop_outgoing(work, &mut conversation, role, if is_refused { NOT_ACCEPTED } else { IS_GONE })?;
    } else if is_refused {
        refuse(work, &mut conversation, role)?;
        drop_unsent(work, &mut conversation, role, NOT_ACCEPTED)?;
    } else {
        fail_peer_gone(work, &mut conversation, role)?;
        drop_unsent(work, &mut conversation, role, IS_GONE)?;
    }
    work.changes.notification.transmission = true;
    let waits = |side: &EndpointRecord| {
        side.outgoing.is_some() || conversation.side(peer).is_some_and(|peer| peer.held_from_far() > 0)
    };
    if conversation.side(role).is_some_and(|side| !waits(side)) {
        arrival::finish_outbound(work, &mut conversation, role)?;
    }
    work.save(conversation);
    Ok(moved)
}

/// Marks rows as delivered and deletes their runs, unless retention keeps them as copies.
fn acknowledge(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    runs: &VecDeque<Rc<Run>>,
    moved: u64,
) -> VerbResult<()> {
    // A stray second entry of the endpoint may come after its delivery is finished, and must not fail the poll.
    let Some(side) = conversation.side_mut(role).as_mut() else { return Ok(()) };
    let service = side.service;
    let Some(outgoing) = &mut side.outgoing else { return Ok(()) };
    outgoing.acknowledged += moved;
    if outgoing.acknowledged >= side.next_send {
        side.outgoing = None;
    }
    for run in runs.iter().filter(|run| !side.needs(run)).collect_vec() {
        side.runs = side.runs.saturating_sub(1);
        retention::delete(work, run, side);
    }
    work.count(service, |counters| counters.outgoing = counters.outgoing.saturating_sub(moved))
}

/// Drops the undelivered rows of an endpoint that has ENDed.
pub(crate) fn drop_outgoing(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    why: Why<'_>,
) -> VerbResult<()> {
    let id = conversation.id_of(role);
    if let Some(tail) = Tail::unsent(id, conversation.require_side(role)?) {
        tail.drop(work, conversation, role, why)?;
    }
    let side = conversation.require_side_mut(role)?;
    let (service, next) = (side.service, side.next_send);
    let Some(outgoing) = side.outgoing.take() else { return Ok(()) };
    let waiting = next.saturating_sub(outgoing.acknowledged);
    work.changes.drop_rows(&|pending| pending.side == id && pending.class == Class::Sent);
    sweep::remove(work, id, side);
    if outgoing.entry.is_some() {
        work.count(service, |counters| counters.outgoing = counters.outgoing.saturating_sub(waiting))?;
    }
    Ok(())
}
