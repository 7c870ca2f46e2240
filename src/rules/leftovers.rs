//! What becomes of an endpoint's rows at END: unread messages are dropped, and retained ones are archived or deleted.

use crate::base::{CollectVec, EndpointId, Role};
use crate::model::archive::DropCause;
use crate::model::message::{self, ABOVE_ALL_ROWS, count, system};
use crate::model::visibility::segments;
use crate::model::{Class, Conversation, EndpointRecord, Run, Status, System};
use crate::rules::archive::{self, Stretch, Term};
use crate::rules::arrival;
use crate::rules::dropped::{self, Tail, UNHANDLED, Why};
use crate::store::Range;
use crate::work::{VerbResult, Work};

/// What END does with the rows.
#[derive(Clone, Copy)]
pub(crate) struct Leftovers<'a> {
    /// The call or the queue asks for an archive.
    pub(crate) is_asked: bool,
    /// No handler took the conversation's Error, so its retained rows are archived even so.
    pub(crate) is_unhandled: bool,
    pub(crate) unread: Unread<'a>,
}

/// What END does with the unread rows.
#[derive(Clone, Copy)]
pub(crate) enum Unread<'a> {
    Dropped(Why<'a>),
    /// WITH CLEANUP names their removal.
    Deleted,
    /// They begin the next lane.
    Kept,
}

impl Leftovers<'_> {
    /// Archives the rows before END deletes them. Returns how many.
    pub(crate) fn archive(&self, work: &mut Work<'_>, conversation: &Conversation, role: Role) -> VerbResult<u64> {
        let (id, side) = (conversation.id_of(role), conversation.require_side(role)?);
        let retains = work.queue_of(side.service)?.retention;
        // Without retention, the Error's row was deleted when it was received.
        let lost_error = side.error.as_ref().filter(|_| self.is_unhandled && !retains);
        let expected = self.count(work, id, side, retains);
        if work.is_dry_run() {
            return Ok(expected + u64::from(lost_error.is_some()));
        }
        let origin = archive::origin(work, conversation, role);
        let mut stretches = Vec::new();
        if expected > 0 {
            // Rows that are held because the queue is off are unread too.
            let mut shown = EndpointRecord { held: None, ..side.clone() };
            for row in &mut shown.system {
                row.held = false;
            }
            let is_wanted = |status| if is_unread(status) { !self.keeps_unread() } else { self.keeps_record() };
            let pick = |run: &Run| {
                let mut found = segments(&shown, run);
                found.retain(|(.., status)| is_wanted(*status));
                found
            };
            stretches = archive::collect(work, conversation, role, &self.ranges(id, side), &pick)?;
        }
        if let Some(error) = lost_error {
            let row = arrival::system_row(work, system::ERROR, crate::base::Body::small(error.body()));
            stretches.extend(archive::of_rows(work, &origin, vec![row], side.next_expected, Status::RetainedReceived)?);
        }

        let (mut archived, mut lost, mut errors) = (Vec::new(), Vec::new(), Vec::new());
        for mut stretch in stretches {
            if !is_unread(stretch.status) {
                stretch.cause = self.is_unhandled.then_some(DropCause::UnhandledError);
                if self.is_unhandled && is_error(&stretch) {
                    errors.push(stretch.clone());
                }
                archived.push(stretch);
                continue;
            }
            if let Unread::Dropped(Why(cause, _)) = self.unread
                && let Some(part) = dropped::lost_part(&stretch, cause)
            {
                stretch.from = part.to;
                archived.push(part.clone());
                lost.push(part);
            }
            if self.is_asked && stretch.from < stretch.to {
                archived.push(stretch);
            }
        }
        dropped::report(work, &origin, &errors, UNHANDLED);
        if let Unread::Dropped(why) = self.unread {
            dropped::report(work, &origin, &lost, why);
        }
        archive::put(work, &origin, &archived, if self.is_asked { Term::UntilPurged } else { Term::Limited })
    }

    /// Requests what [`Self::archive`] reads.
    pub(crate) fn want(&self, work: &mut Work<'_>, id: EndpointId, side: &EndpointRecord) {
        if self.count(work, id, side, true) > 0 {
            archive::want(work, &self.ranges(id, side));
        }
    }

    fn keeps_record(&self) -> bool {
        self.is_asked || self.is_unhandled
    }

    fn keeps_unread(&self) -> bool {
        matches!(self.unread, Unread::Kept)
    }

    /// The keys of the runs that may have rows to archive.
    fn ranges(&self, id: EndpointId, side: &EndpointRecord) -> Vec<Range> {
        let tail = |class, from| Tail { side: id, class, from }.keys();
        if self.keeps_unread() {
            // The run at the cursor may begin with retained rows.
            let end = side.cursor + count(crate::model::RUN_ROWS);
            return vec![tail(Class::System, 0), message::keys_between(id, Class::Received, 0, end)];
        }
        if self.keeps_record() {
            return vec![message::keys_of(id)];
        }
        // The keys of parked rows follow those of the received ones.
        let unread = Range::between(
            message::key(id, Class::Received, side.cursor),
            message::key(id, Class::Parked, ABOVE_ALL_ROWS),
        );
        side.system.first().map(|first| tail(Class::System, first.number)).into_iter().chain([unread]).collect_vec()
    }

    /// How many stored rows are archived, by the endpoint's counters.
    fn count(&self, work: &Work<'_>, id: EndpointId, side: &EndpointRecord, retains: bool) -> u64 {
        // In a dry run, what the transaction has received still counts as unread.
        let taken = work.changes.taken.get(&id).cloned().unwrap_or_default();
        let record = side.kept + side.copies + if retains { taken.rows } else { 0 };
        let unread = match self.unread {
            Unread::Kept => 0,
            _ if self.is_asked => {
                (side.unread + side.held_count() + side.parked).saturating_sub(work.changes.count_taken(id, side))
            }
            Unread::Deleted => 0,
            Unread::Dropped(_) => {
                let end = side.messages_end();
                let system = side.system.iter().filter(|row| row.kind != System::DialogTimer && !taken.has(row));
                side.count_between(side.cursor.max(taken.cursor), end) + count(system.count()) + side.parked
            }
        };
        unread + if self.keeps_record() { record } else { 0 }
    }
}

fn is_unread(status: Status) -> bool {
    matches!(status, Status::Ready | Status::NotYetComplete)
}

/// An Error has a run of its own.
fn is_error(stretch: &Stretch) -> bool {
    stretch.run.columns.types.get(stretch.from).is_some_and(|name| **name == *system::ERROR)
}
