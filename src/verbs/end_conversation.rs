//! END CONVERSATION, plain, WITH ERROR and WITH CLEANUP.

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::base::{Body, CollectVec, Decoded, EndpointId, Error, Instant, Result, Role, Value};
use crate::context::Context;
use crate::model::archive::DropCause;
use crate::model::message::{self, system};
use crate::model::{Class, Conversation, Due, EndpointRecord, Row, State, Status};
use crate::rules::archive::{self, Term};
use crate::rules::delayed::schedule;
use crate::rules::dropped::{ENDED, HAS_ENDED, IS_GONE, Tail, Why, drop_rows, why_over};
use crate::rules::leftovers::{Leftovers, Unread};
use crate::rules::local_delivery::drop_outgoing;
use crate::rules::remote::closed;
use crate::rules::send::{Unsent, append_last_word, change_state};
use crate::rules::{arrival, finish, mistakes, poison, recoverability, reuse, sweep};
use crate::store::{Change, StoreName};
use crate::verbs::end_lane::end_lane;
use crate::verbs::{automatic_end, errors};
use crate::work::{Needs, ReadSet, ReserveShare, Stores, Verb, VerbResult, Work};

/// The longest description of an error, in code points.
const MAX_DESCRIPTION: usize = 3_000;

/// The header of the EndDialog that `request` sends. pkg/src/broker/hooks/automatic-end.ts reads it.
const ENDS_REQUEST: &str = "EndsRequest";

/// The options of END.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct EndOptions {
    /// `WITH ERROR`.
    pub error: Option<EndError>,
    /// `WITH CLEANUP`: the peer is not notified, and unread and unsent messages are deleted instead of archived.
    pub cleanup: bool,
    /// Copies every row of this endpoint, and the Error that END sends, to the archive. Default: the queue's setting.
    pub archive: Option<bool>,
    /// For activation: no function of the handler takes the endpoint's EndDialog or Error. A timer without a reply still
    /// fires, the record of a failed conversation is archived, and the result is empty.
    pub automatic: bool,
    /// For `request`: the EndDialog says that the peer has nothing left to do but end, which its activation then does.
    pub request: bool,
}

/// `WITH ERROR = code DESCRIPTION = description`.
#[derive(Clone, Debug, Deserialize)]
pub struct EndError {
    /// A whole number above 0. NaN means that it is missing.
    pub code: f64,
    /// 1 to 3 000 characters.
    pub description: String,
}

/// What END discarded unread, and what it archived.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct EndResult {
    /// Rows that had not been received.
    pub discarded: u64,
    /// Rows that went to the archive: unread and delayed messages, and what `archive` asked for.
    pub archived: u64,
}

/// END of the endpoint with a handle.
#[derive(Debug)]
pub(crate) struct End {
    pub(crate) handle: Rc<str>,
    pub(crate) options: EndOptions,
}

/// Whether messages of an ended endpoint still wait, for transmission or because the peer's queue is off.
enum Outbound {
    Waiting,
    Drained,
}

/// What came of notifying the peer.
struct Notice {
    outbound: Outbound,
    /// The EndDialog or Error, if it has reached the peer or is on its way.
    sent: Option<Row>,
}

impl EndOptions {
    pub(crate) fn check(&self) -> Result<()> {
        let Some(error) = &self.error else { return Ok(()) };
        if self.cleanup {
            let problem = "can't be given together with cleanup, which tells the far side nothing";
            return Err(Error::invalid_argument("error", problem));
        }
        let refuse = |argument, number, problem| Err(errors::invalid_end_error(argument, number, problem));
        let length = error.description.chars().take(MAX_DESCRIPTION + 1).count();
        if error.code.is_nan() && length == 0 {
            return refuse("error", 8424, "a code and a description");
        }
        if !(error.code >= 1.0 && error.code <= f64::from(i32::MAX) && error.code.fract() == 0.0) {
            return refuse("error.code", 8419, "a code that is a whole number from 1 to 2 147 483 647");
        }
        if !(1..=MAX_DESCRIPTION).contains(&length) {
            return refuse("error.description", 8422, "a description of 1 to 3 000 characters");
        }
        Ok(())
    }
}

impl Verb for End {
    type Output = EndResult;

    fn check(&self, _: Instant) -> Result<()> {
        self.options.check()
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Removes every row of the endpoint, read or not. The peer is notified, unless it has ended first or this is WITH CLEANUP.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<EndResult> {
        if self.options.automatic {
            return automatic_end::end(work, &self.handle).map(|()| EndResult::default());
        }
        self.run_because(work, None)
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        if let Some(Decoded { side, .. }) = Decoded::parse(&self.handle) {
            for side in [side, side.peer()] {
                reads.want_endpoint(context, side);
            }
        }
    }

    fn predict_groups(&self, _: &Context) -> Vec<Rc<str>> {
        Decoded::own_group(&self.handle).into_iter().collect_vec()
    }
}

impl End {
    /// `forced`: why the broker ends the conversation, and so drops its messages.
    pub(super) fn run_because(&self, work: &mut Work<'_>, forced: Option<Why<'_>>) -> VerbResult<EndResult> {
        let cleanup = self.options.cleanup;
        let (mut conversation, role) = work.endpoint(&self.handle)?;
        work.lock(&conversation.group(role))?;
        let Some(side) = conversation.side(role).cloned() else { return Err(work.not_found(&self.handle).into()) };
        if !side.state.may_end() && !cleanup {
            return work.reject(errors::may_not_end(&conversation, role, side.state));
        }

        let queue = work.queue_of(side.service)?;
        if !cleanup {
            work.catalog.check_ordinary(side.service)?;
        }
        // A cleanup may follow an END that has asked for the archive.
        let asked = self.options.archive.or(side.archive);
        let is_asked = asked.unwrap_or(queue.archive);
        // Rows may be left from before retention was switched off.
        if is_asked && !queue.archive && !queue.retention && side.kept + side.copies == 0 {
            mistakes::archive_without_retention(work, &queue.name);
        }
        mistakes::check_unread_error(work, conversation.service(role), &side);
        let why_unsent = (!cleanup).then(|| forced.or(why_over(&side)).unwrap_or(ENDED));
        let unread = match why_unsent {
            None => Unread::Deleted,
            Some(_) if conversation.lane.is_some() => Unread::Kept,
            // The peer's END did not keep this side from reading them.
            Some(Why(DropCause::PeerEnded, _)) => Unread::Dropped(ENDED),
            Some(why) => Unread::Dropped(why),
        };
        if self.options.archive == Some(true) {
            archive::keep_undelivered(work, &conversation.handle(role))?;
        }
        if conversation.lane.is_none() {
            conversation.require_side_mut(role)?.archive = asked;
        }
        let is_unhandled = self.options.automatic && side.error.is_some();
        let mut archived = Leftovers { is_asked, is_unhandled, unread }.archive(work, &conversation, role)?;
        if conversation.lane.is_some() {
            if cleanup {
                finish::discarded(work, &conversation)?;
            }
            return end_lane(work, conversation, archived, cleanup);
        }
        schedule::forget_all(work, &conversation, role, why_unsent)?;
        archived += if cleanup { 0 } else { side.delayed };
        let discarded = discard_pending(work, &mut conversation, role, &side)?;
        remove_rows(work, &mut conversation, role, &side)?;
        // The archive has the copies of what a cleanup discards, and would list them as sent.
        let why_undelivered = why_unsent.or(is_asked.then_some(ENDED));
        let Notice { outbound, sent } = self.notify_peer(work, &mut conversation, role, &side, why_undelivered)?;
        if is_asked
            && self.options.error.is_some()
            && let Some(error) = sent
        {
            archived += archive_sent(work, &conversation, role, error, side.next_send)?;
        }
        self.close(work, &mut conversation, role, outbound)?;
        work.save(conversation);
        Ok(EndResult { discarded, archived })
    }

    /// Drops what can no longer arrive, and sends the EndDialog or Error. `side` is the endpoint as it was before END.
    fn notify_peer(
        &self,
        work: &mut Work<'_>,
        conversation: &mut Conversation,
        role: Role,
        side: &EndpointRecord,
        why: Option<Why<'_>>,
    ) -> VerbResult<Notice> {
        let (peer, is_error, cleanup) = (role.other(), self.options.error.is_some(), self.options.cleanup);
        // The peer's held messages were removed with this endpoint's rows, so a peer in state DO has nothing to wait for.
        work.changes.notification.transmission |= side.held_count() > 0;
        if conversation.side(peer).is_some_and(|side| side.state == State::DisconnectedOutbound) {
            drop_outgoing(work, conversation, peer, HAS_ENDED)?;
            arrival::finish_outbound(work, conversation, peer)?;
        }
        if is_error || cleanup {
            drop_held(work, conversation, peer, why)?;
        }
        if side.has_last_word() && !cleanup {
            // The Error that failed this endpoint, for example over an invalid body, must still be transmitted.
            return Ok(Notice { outbound: Outbound::Waiting, sent: None });
        }
        let (notifies, peer_is_here) = (side.state == State::Conversing && !cleanup, conversation.side(peer).is_some());
        // The peer is remote, or its service is unknown or was defined late. A local peer that is gone is not notified.
        if conversation.transmits(role) {
            let notifies = notifies && (conversation.local == Some(false) || peer_is_here);
            let sent = notifies.then_some(self.last_row(work));
            let unsent =
                if notifies && !is_error { Unsent::Transmitted } else { why.map_or(Unsent::Deleted, Unsent::Dropped) };
            append_last_word(work, conversation, role, sent.clone(), unsent)?;
            return Ok(Notice { outbound: if notifies { Outbound::Waiting } else { Outbound::Drained }, sent });
        }
        let mut sent = None;
        if notifies {
            let (row, sequence) = (self.last_row(work), side.next_send);
            sent = peer_is_here.then(|| row.clone());
            match (peer_is_here, is_error) {
                (true, true) => arrival::arrive_error(work, conversation, peer, row, sequence)?,
                (true, false) => arrival::arrive(work, conversation, peer, vec![row], true)?,
                (false, _) => drop_rows(work, conversation, role, (sequence, vec![row]), IS_GONE)?,
            }
        }
        let is_held = conversation.side(peer).is_some_and(|side| side.held_from_far() > 0);
        Ok(Notice { outbound: if is_held { Outbound::Waiting } else { Outbound::Drained }, sent })
    }

    /// Closes the endpoint, or leaves it in state DO until its last messages have arrived.
    fn close(
        &self,
        work: &mut Work<'_>,
        conversation: &mut Conversation,
        role: Role,
        outbound: Outbound,
    ) -> VerbResult<()> {
        if role == Role::Initiator {
            reuse::forget(work, conversation);
        }
        match outbound {
            Outbound::Waiting => change_state(work, conversation, role, State::DisconnectedOutbound)?,
            Outbound::Drained if self.options.cleanup => closed::remove(work, conversation, role)?,
            Outbound::Drained => closed::finish(work, conversation, role)?,
        }
        work.changes.ended.push(conversation.id_of(role));
        Ok(())
    }

    fn last_row(&self, work: &Work<'_>) -> Row {
        match &self.options.error {
            Some(error) => arrival::error_row(work, error.code, &error.description),
            None => {
                let headers = self.options.request.then(|| Value::object(vec![(ENDS_REQUEST, "true".into())]).into());
                Row { headers, ..arrival::system_row(work, system::END_DIALOG, Body::none()) }
            }
        }
    }
}

/// Archives the row that END itself sends, which no queue retains. Returns the count of archived rows.
fn archive_sent(
    work: &mut Work<'_>,
    conversation: &Conversation,
    role: Role,
    row: Row,
    sequence: u64,
) -> VerbResult<u64> {
    if work.is_dry_run() {
        return Ok(1);
    }
    let origin = archive::origin(work, conversation, role);
    let copy = archive::of_rows(work, &origin, vec![row], sequence, Status::RetainedSent)?;
    archive::put(work, &origin, &copy, Term::UntilPurged)
}

/// Cancels the endpoint's timers and retries. Returns how many messages END discards, unread rows included.
fn discard_pending(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    side: &EndpointRecord,
) -> VerbResult<u64> {
    let id = conversation.id_of(role);
    let taken = work.changes.count_taken(id, side);
    for timer in &side.timers {
        work.drop_timer(&Due::timer(id, timer), side.has_bodies);
    }
    if let Some(side) = conversation.side_mut(role) {
        poison::settle(work, side)?;
        recoverability::forget(work, id, side);
    }
    let timers = message::count(side.timers.len());
    Ok((side.unread + side.parked + side.held_count() + timers + side.delayed).saturating_sub(taken))
}

/// Removes the endpoint's unread and retained rows from its queue. Rows that await transmission stay.
fn remove_rows(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    side: &EndpointRecord,
) -> VerbResult<()> {
    let id = conversation.id_of(role);
    let held = side.held_count();
    work.count(side.service, |counters| {
        counters.ready = counters.ready.saturating_sub(side.unread);
        counters.kept = counters.kept.saturating_sub(side.kept);
        counters.copies = counters.copies.saturating_sub(side.copies);
        counters.parked = counters.parked.saturating_sub(side.parked);
        counters.held = counters.held.saturating_sub(held);
    })?;
    let transmits = conversation.transmits(role);
    work.changes.drop_rows(&|pending| pending.side == id && !(transmits && pending.class == Class::Sent));
    remove_runs(work, id, side, transmits);
    if let Some(left) = conversation.side_mut(role) {
        // Keep an empty endpoint in the same group, with the sequence numbers that must not be reused.
        let mut bare = EndpointRecord::new(side.service, side.state, side.priority, side.group.clone());
        (bare.has_group_state, bare.archive) = (side.has_group_state, left.archive);
        (bare.next_send, bare.next_expected, bare.cursor, bare.next_system) =
            (side.next_send, side.next_expected, side.next_expected, side.next_system);
        (bare.outgoing, bare.runs, bare.has_bodies) = (side.outgoing.clone(), side.runs, side.has_bodies);
        *left = bare;
    }
    Ok(())
}

fn remove_runs(work: &mut Work<'_>, id: EndpointId, side: &EndpointRecord, transmits: bool) {
    if transmits {
        let others = [Class::System, Class::Received].map(|class| (class, side.next_expected.max(side.next_system)));
        let parked = side.ahead.parked.last().map(|last| (Class::Parked, last.to));
        // Acknowledged messages may have retained copies.
        let arrived = side.outgoing.as_ref().and_then(|outgoing| outgoing.acknowledged.checked_sub(1));
        for (class, last) in others.into_iter().chain(parked).chain(arrived.map(|last| (Class::Sent, last))) {
            let range = message::keys_between(id, class, 0, last);
            if side.has_bodies {
                work.write(Change::DeleteRange(StoreName::Bodies, range.clone()));
            }
            work.write(Change::DeleteRange(StoreName::Messages, range));
        }
    } else {
        sweep::remove(work, id, side);
    }
}

/// Drops this endpoint's messages that are held because the peer's queue is off. Rows that the broker made for the peer
/// itself (`own`: a DialogTimer, the Error of a lifetime) stay.
fn drop_held(work: &mut Work<'_>, conversation: &mut Conversation, peer: Role, why: Option<Why<'_>>) -> VerbResult<()> {
    let id = conversation.id_of(peer);
    // The peer may be remote, not created yet, or gone.
    let Some(side) = conversation.side(peer) else { return Ok(()) };
    let dropped = side.held_from_far();
    if dropped == 0 {
        return Ok(());
    }
    if let Some((held, why)) = side.held.zip(why) {
        Tail { side: id, class: Class::Received, from: held.from }.drop(work, conversation, peer.other(), why)?;
    }
    let side = conversation.require_side_mut(peer)?;
    work.changes.notification.transmission = true;
    if let Some(held) = side.held.take() {
        let range = message::keys_between(id, Class::Received, held.from, side.next_expected);
        side.next_expected = held.from;
        side.gaps.retain(|gap| gap.to <= held.from);
        if side.has_bodies {
            work.write(Change::DeleteRange(StoreName::Bodies, range.clone()));
        }
        work.write(Change::DeleteRange(StoreName::Messages, range));
        work.changes
            .drop_rows(&|pending| pending.side == id && pending.class == Class::Received && pending.first >= held.from);
    }
    for row in side.system.iter().filter(|row| row.held && !row.own) {
        work.write(Change::Delete(StoreName::Messages, message::key(id, Class::System, row.number)));
        work.changes
            .drop_rows(&|pending| pending.side == id && pending.class == Class::System && pending.first == row.number);
    }
    side.system.retain(|row| !row.held || row.own);
    let service = side.service;
    work.count(service, |counters| counters.held = counters.held.saturating_sub(dropped))
}
