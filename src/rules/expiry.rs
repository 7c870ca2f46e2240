//! Moves messages whose time to live is over to the error queue, from any place in their lane or dialog. A message
//! that is on hold, or has been, stays.
//!
//! The poller does it when the endpoint's due row fires. RECEIVE checks each row as well, so a late poller lets no expired
//! message through: it is interrupted, and the runtime commits an [`Expire`] first.

use std::rc::Rc;

use crate::base::ids::text;
use crate::base::{EndpointId, Instant, Role};
use crate::model::message::count;
use crate::model::record::float;
use crate::model::{Class, Conversation, Due, DueKind, Expiry, FailedAt, InFlight, Lane, NEVER, Row, Thrown};
use crate::rules::dependencies::nodes;
use crate::rules::run_reader::{copy_row, read_runs};
use crate::rules::{error_queue, removal, replaced};
use crate::work::{Expired, Needs, ReserveShare, Stores, Verb, VerbResult, Work, for_all};

/// The name of an expired message's error.
pub(crate) const EXPIRED: &str = "Expired";
/// The most messages that expire in one commit, and the most bytes of one lane's.
const ROWS: usize = 256;
const BYTES: f64 = 16_777_216.0;
/// The runs in a scan's first read. Each further read takes four times as many, up to `RUNS`.
const FIRST_RUNS: u64 = 2;
const RUNS: u64 = 512;
/// How often an expired message whose handler is running is checked, in milliseconds, in case that tab dies.
const RECHECK: f64 = 60_000.0;

/// The expired rows of a lane, with their numbers, and the first row that is left to expire.
#[derive(Default)]
struct Scan {
    expired: Vec<(u64, Row)>,
    rest: Option<Expiry>,
}

/// Expires the row that interrupted a RECEIVE, and others near it. A replaced or cancelled row ends as such.
pub(crate) struct Expire(pub(crate) Expired);

impl Verb for Expire {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        work.after_others()?;
        let Expired { side: id, row, is_locked } = self.0;
        // Another context may have emptied the lane since the RECEIVE.
        let Some(lane) = work.conversation(id.conversation)? else { return Ok(()) };
        let in_flight = removal::in_flight(&lane, id.role, |group| Ok(is_locked || work.try_lock(group)?))?;
        if lane.side(id.role).is_some_and(|side| side.is_replaced(row)) {
            if in_flight == InFlight::default() {
                replaced::end_all(work, &lane)?;
            }
            return Ok(());
        }
        let (Class::Received, number) = row else { return Ok(()) };
        let found = scan(work, &lane, id, (number, in_flight.received), true)?;
        read_nodes(work, &lane, &found)?;
        // The lane's summary stays as it is, because earlier rows were not scanned.
        dead_letter(work, &lane, id, found.expired)
    }
}

/// Handles the due rows of lanes. The flush moves or deletes them. Earlier steps must not have added rows to the lanes.
pub(crate) fn when_due(work: &mut Work<'_>, rows: &[Due]) -> VerbResult<()> {
    let mut scans = Vec::new();
    let mut room = ROWS;
    let rows = rows.iter().filter(|due| due.kind == DueKind::Expiry);
    for_all(rows.clone(), &mut |due| replaced::end_abandoned(work, EndpointId::from_number(due.number).conversation))?;
    for_all(rows, &mut |due| {
        let id = EndpointId::from_number(due.number);
        let lane = work.conversation(id.conversation)?;
        let expiry = lane.as_ref().and_then(|lane| lane.side(id.role)?.expiry).filter(|own| own.at == due.at);
        let (Some(lane), Some(expiry)) = (lane, expiry) else {
            work.drop_due(due);
            return Ok(());
        };
        let found = match room {
            0 => Scan { rest: Some(expiry), ..Scan::default() },
            _ => {
                let free = removal::in_flight(&lane, id.role, |group| work.is_abandoned(group))?.received;
                scan(work, &lane, id, (expiry.from, free), expiry.is_sorted())?
            }
        };
        room = room.saturating_sub(found.expired.len());
        let rest = found.rest.map(|rest| Expiry { latest: expiry.latest, ..rest });
        read_nodes(work, &lane, &found)?;
        scans.push((id, lane, found.expired, rest));
        Ok(())
    })?;
    for (id, lane, expired, rest) in scans {
        dead_letter(work, &lane, id, expired)?;
        let mut lane = work.require_conversation(id.conversation)?;
        lane.require_side_mut(id.role)?.expiry = rest;
        work.save(lane);
    }
    Ok(())
}

/// Whether a conversation that this unit of work has changed has messages to expire now.
pub(crate) fn is_due(work: &Work<'_>) -> bool {
    let changed = work.changes.changed().filter_map(|(_, cached)| cached.current.as_ref());
    let sides = changed.flat_map(|conversation| [Role::Initiator, Role::Target].map(|role| conversation.side(role)));
    sides.filter_map(|side| side?.expiry).any(|expiry| expiry.at <= work.now)
}

/// Reads the unread rows from number `from` on. Those below `free` are in flight, and stay.
fn scan(
    work: &mut Work<'_>,
    lane: &Conversation,
    id: EndpointId,
    (from, free): (u64, u64),
    is_sorted: bool,
) -> VerbResult<Scan> {
    let mut found = Scan::default();
    let Some(side) = lane.side(id.role) else { return Ok(found) };
    let now = work.now;
    let (mut next, mut page, mut scanned, mut bytes) = (side.skip_gap(from.max(side.cursor)), FIRST_RUNS, 0, 0.0);
    while next < side.next_expected {
        let runs = read_runs(work, (id, Class::Received), next, page)?;
        let Some(last) = runs.back().map(|run| run.last).filter(|last| *last >= next) else { break };
        for (run, index) in runs.iter().flat_map(|run| (0..run.count).map(move |index| (run, index))) {
            let (number, at) = (run.first() + count(index), side.expires_at(run, index));
            if number < next || at == NEVER || side.skip_gap(number) != number {
                continue;
            }
            let is_full = found.expired.len() >= ROWS || bytes >= BYTES;
            if at <= now && number < free {
                Expiry::add(&mut found.rest, number, now + RECHECK);
                if let Some(rest) = &mut found.rest {
                    rest.is_deferred = true;
                }
            } else if at <= now && !is_full {
                bytes += run.size_of(index);
                found.expired.push((number, copy_row(run, work, index)?));
            } else {
                Expiry::add(&mut found.rest, number, at);
                if is_sorted || at <= now {
                    return Ok(found);
                }
            }
        }
        (next, page, scanned) = (side.skip_gap(last + 1), RUNS.min(page * 4), scanned + count(runs.len()));
    }
    // A long lane in mixed order is read whole each time. Leave a millisecond for each further run until the next time.
    let earliest: Instant = now + float(scanned.saturating_sub(RUNS));
    if let Some(rest) = &mut found.rest {
        rest.at = rest.at.max(earliest);
    }
    Ok(found)
}

fn read_nodes(work: &mut Work<'_>, lane: &Conversation, scan: &Scan) -> VerbResult<()> {
    for_all(scan.expired.iter(), &mut |(_, row)| nodes::of_row(work, lane, row.id).map(drop))
}

fn dead_letter(work: &mut Work<'_>, lane: &Conversation, id: EndpointId, expired: Vec<(u64, Row)>) -> VerbResult<()> {
    let Some(side) = lane.side(id.role) else { return Ok(()) };
    for together in expired.chunk_by(|(one, _), (next, _)| side.skip_gap(one + 1) == *next) {
        if let Some(((first, _), (last, _))) = together.first().zip(together.last()) {
            removal::remove(work, id, Class::Received, *first, last + 1)?;
        }
    }
    for (number, mut row) in expired {
        let mut message = "The message expired: its time to live was over before it was handled.".to_owned();
        let retry = side.retry_of((Class::Received, number));
        if let Some(retry) = retry {
            row = row.with_headers(&retry.headers);
            if let Some(error) = &retry.error {
                message.extend([" The last attempt failed with: ", error]);
            }
        }
        let failed = FailedAt {
            queue: work.queue_of(side.service)?.name,
            handle: lane.handle(id.role),
            lane: Lane::of(lane).map(|lane| (lane.key, lane.priority)),
            sequence: number,
            attempts: retry.map_or(0, |retry| retry.attempts),
            error: Thrown { name: EXPIRED.into(), message: message.into(), code: None },
            stack: "".into(),
            endpoint: Rc::clone(&work.context.host.name),
            at: work.now,
            was_delayed: false,
            reason: None,
            may_be_applied: side.may_be_applied((Class::Received, number)),
        };
        work.changes.notification.failed.push(failed.notification(text(row.id)));
        let node = nodes::of_row(work, lane, row.id)?;
        error_queue::put_with(work, failed, row, node)?;
    }
    Ok(())
}
