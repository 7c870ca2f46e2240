//! Messages that can be neither handled nor delivered any more (D13). Each goes to the archive with its cause, and is
//! reported. Every step that removes a message which no call has named comes through here.
//!
//! An EndDialog and a DialogTimer only concern a conversation that is open, so they are neither archived nor reported.

use std::rc::Rc;

use crate::base::{CollectVec, EndpointId, Role, Value};
use crate::model::archive::{DropCause, Origin};
use crate::model::message::{self, ABOVE_ALL_ROWS, count, system};
use crate::model::{Class, Conversation, Dropped, EndpointRecord, Interval, Row, Run, State, Status, record};
use crate::rules::archive::{self, Stretch, Term};
use crate::store::Range;
use crate::work::{VerbResult, Work};

/// The code of the Error for a contract that the target service does not accept.
pub(crate) const CONTRACT_NOT_ACCEPTED: i32 = -8409;
pub(crate) const LIFETIME_ENDED: i32 = -8489;

/// Of messages that are dropped together, this many are reported one by one. One more report covers the rest.
const REPORTS: u64 = 100;

/// A cause, and its sentence for the event.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Why<'a>(pub(crate) DropCause, pub(crate) &'a str);

pub(crate) const ENDED: Why<'_> =
    Why(DropCause::Ended, "its side ended the conversation before it was handled or sent");
pub(crate) const HAS_ENDED: Why<'_> = Why(DropCause::PeerEnded, "the far side has ended the conversation");
pub(crate) const IS_GONE: Why<'_> = Why(DropCause::PeerEnded, "the far endpoint is gone");
pub(crate) const FAILED: Why<'_> = Why(DropCause::Failed, "the conversation has failed");
pub(crate) const LIFETIME: Why<'_> = Why(DropCause::Lifetime, "the lifetime of the conversation was over");
pub(crate) const NOT_ACCEPTED: Why<'_> = Why(DropCause::Refused, "the target service does not accept the contract");
pub(crate) const SERVICE_DROPPED: Why<'_> = Why(DropCause::ServiceDropped, "its service was dropped");
pub(crate) const UNHANDLED: Why<'_> = Why(DropCause::UnhandledError, "no handler took this Error");

/// Why the conversation is over for an endpoint. `None`: it is open.
pub(crate) fn why_over(side: &EndpointRecord) -> Option<Why<'static>> {
    match (side.state, side.error.as_ref().map(|error| error.code)) {
        (State::Error, Some(code)) if code == i64::from(LIFETIME_ENDED) => Some(LIFETIME),
        (State::Error, Some(code)) if code == i64::from(CONTRACT_NOT_ACCEPTED) => Some(NOT_ACCEPTED),
        (State::Error, _) => Some(FAILED),
        (State::DisconnectedInbound, _) => Some(HAS_ENDED),
        _ => None,
    }
}

/// Drops rows that `role` sends and that are not stored. The first has the number `sequence`.
pub(crate) fn drop_rows(
    work: &mut Work<'_>,
    conversation: &Conversation,
    role: Role,
    (sequence, rows): (u64, Vec<Row>),
    why: Why<'_>,
) -> VerbResult<()> {
    let origin = archive::origin(work, conversation, role);
    drop_unstored(work, &origin, (sequence, rows), Status::Undelivered, why)
}

/// [`drop_rows`] for rows of either direction, whose conversation may be gone.
pub(crate) fn drop_unstored(
    work: &mut Work<'_>,
    origin: &Origin,
    (sequence, rows): (u64, Vec<Row>),
    status: Status,
    why: Why<'_>,
) -> VerbResult<()> {
    if work.is_dry_run() {
        return Ok(());
    }
    let stretches = archive::of_rows(work, origin, rows, sequence, status)?;
    drop_stretches(work, origin, stretches, why)
}

/// An endpoint's stored rows of one class, from a number on.
#[derive(Clone, Copy)]
pub(crate) struct Tail {
    pub(crate) side: EndpointId,
    pub(crate) class: Class,
    pub(crate) from: u64,
}

impl Tail {
    /// The rows that await transmission, if there are any.
    pub(crate) fn unsent(id: EndpointId, side: &EndpointRecord) -> Option<Self> {
        let from = side.outgoing.as_ref()?.acknowledged;
        (from < side.next_send).then_some(Self { side: id, class: Class::Sent, from })
    }

    pub(crate) fn keys(self) -> Range {
        message::keys_between(self.side, self.class, self.from, ABOVE_ALL_ROWS)
    }

    /// Drops the rows, which the caller then deletes. They are archived as rows of `role`.
    pub(crate) fn drop(
        self,
        work: &mut Work<'_>,
        conversation: &Conversation,
        role: Role,
        why: Why<'_>,
    ) -> VerbResult<()> {
        if work.is_dry_run() {
            return Ok(());
        }
        let status = if self.class == Class::Parked { Status::NotYetComplete } else { Status::Undelivered };
        let stretches = match conversation.side(self.side.role) {
            // The rows in its gaps are in the error queue.
            Some(side) if self.class == Class::Received => side.stretches(self.from, ABOVE_ALL_ROWS),
            _ => vec![Interval { from: self.from, to: ABOVE_ALL_ROWS }],
        };
        let pick = |run: &Run| {
            let found = stretches.iter().filter_map(|rows| run.between(rows.from, rows.to, status));
            if run.class == self.class { found.collect_vec() } else { Vec::new() }
        };
        let stretches = archive::collect(work, conversation, self.side.role, &[self.keys()], &pick)?;
        drop_stretches(work, &archive::origin(work, conversation, role), stretches, why)
    }
}

/// Requests the rows that await transmission, so that many conversations share a read phase.
pub(crate) fn want_unsent(work: &mut Work<'_>, conversation: &Conversation) {
    for role in [Role::Initiator, Role::Target] {
        if let Some(tail) = conversation.side(role).and_then(|side| Tail::unsent(conversation.id_of(role), side)) {
            archive::want(work, &[tail.keys()]);
        }
    }
}

fn drop_stretches(work: &mut Work<'_>, origin: &Origin, stretches: Vec<Stretch>, why: Why<'_>) -> VerbResult<()> {
    let lost: Vec<Stretch> = stretches.iter().filter_map(|stretch| lost_part(stretch, why.0)).collect_vec();
    report(work, origin, &lost, why);
    archive::put(work, origin, &lost, Term::Limited).map(drop)
}

/// The rows of a stretch that count as dropped. Only its last can be an EndDialog or a DialogTimer.
pub(crate) fn lost_part(stretch: &Stretch, cause: DropCause) -> Option<Stretch> {
    let last = stretch.run.columns.types.get(stretch.to.checked_sub(1)?)?;
    let mut lost = stretch.clone();
    lost.to -= usize::from(matches!(&**last, system::END_DIALOG | system::DIALOG_TIMER));
    lost.cause = Some(cause);
    (lost.from < lost.to).then_some(lost)
}

/// Counts rows as dropped, and adds their events to the notification.
pub(crate) fn report(work: &mut Work<'_>, origin: &Origin, lost: &[Stretch], Why(cause, reason): Why<'_>) {
    let total: u64 = lost.iter().map(|stretch| count(stretch.to - stretch.from)).sum();
    let rows = lost.iter().flat_map(|stretch| (stretch.from..stretch.to).map(move |index| (stretch, index)));
    let owner = &origin.owner;
    for (reported, (Stretch { run, status, .. }, index)) in (0..=REPORTS).zip(rows) {
        let reason: Rc<str> = match total - reported {
            rest if reported == REPORTS && rest > 1 => format!("{reason} ({rest} messages)").into(),
            _ => reason.into(),
        };
        let service = if status.is_outgoing() { &owner.far_service } else { &owner.service };
        let message = vec![
            ("conversationHandle", Value::from(&*owner.handle)),
            ("conversationId", Value::from(&*owner.conversation_id)),
            ("serviceName", Value::from(&**service)),
            ("serviceContractName", Value::from(&*owner.contract)),
            ("messageId", Value::from(&*run.id_of(index))),
            ("messageTypeName", record::optional(run.columns.types.get(index).map(|name| &**name))),
            ("messageEnqueueTime", Value::from(run.times.get(index).copied().unwrap_or_default())),
            ("messageSequenceNumber", record::value(run.sequence + count(index))),
        ];
        work.changes.notification.dropped.push(Dropped { cause, reason, message, envelope: None });
    }
    work.changes.counts.dropped += total;
}

/// The columns of a report that all messages share which `role` has sent.
pub(crate) fn shared_columns(conversation: &Conversation, role: Role) -> Vec<(&'static str, Value)> {
    vec![
        ("conversationHandle", Value::from(&*conversation.handle(role))),
        ("conversationId", Value::from(&*conversation.id)),
        ("serviceName", Value::from(&**conversation.service(role.other()))),
        ("serviceContractName", Value::from(&*conversation.contract)),
    ]
}
