//! A transaction whose request waits for a connection keeps its group, but gives up its in-flight marks until its turn
//! comes. Meanwhile its messages can be cancelled or replaced, and do not count as possibly applied if the tab dies.
//! If a full disk took no mark when the messages were received, the end of the wait is a second chance to store one.

use crate::base::{CollectVec, EndpointId, Error, ErrorCode};
use crate::model::{EndpointRecord, InFlight};
use crate::rules::consume::Consume;
use crate::rules::{removal, replaced};
use crate::work::change_set::Taken;
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// Begins or ends the wait of a transaction.
pub(crate) struct SetWaiting {
    pub(crate) reader: u64,
    /// What it has received from lanes.
    pub(crate) received: Vec<Consume>,
    pub(crate) is_waiting: bool,
    /// Whether its receive stored a mark.
    pub(crate) is_marked: bool,
}

impl Verb for SetWaiting {
    type Output = ();

    fn needs(&self) -> Needs {
        // If the reserve had no room for the mark before, what is left of it is for finishing the message.
        let reserve = if self.is_marked { ReserveShare::Whole } else { ReserveShare::Nothing };
        Needs { stores: Stores::Plain, bytes: 0.0, reserve }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        for consume in &self.received {
            self.check_unread(work, consume)?;
        }
        for Consume { side: id, .. } in &self.received {
            if self.is_marked_by_another(work, *id)? {
                continue;
            }
            if !self.is_waiting {
                let mut taken = Taken::default();
                for other in self.received.iter().filter(|other| other.side == *id) {
                    other.add_to(&mut taken);
                }
                removal::mark(work, *id, &taken, self.reader)?;
            }
            let mut lane = work.require_conversation(id.conversation)?;
            let side = lane.require_side_mut(id.role)?;
            if self.is_waiting {
                side.attempt_counts.in_flight =
                    InFlight { reader: self.reader, is_waiting: true, ..InFlight::default() };
            }
            let queue = work.queue_of(side.service)?;
            work.changes.notification.touch(&queue.name);
            work.save(lane);
        }
        replaced::end_unmarked(work, &self.received.iter().map(|consume| consume.side).collect_vec())
    }
}

impl SetWaiting {
    /// If this reader's receive stored no mark, another reader may have taken the lane over. That reader's mark stays.
    fn is_marked_by_another(&self, work: &mut Work<'_>, id: EndpointId) -> VerbResult<bool> {
        let lane = work.conversation(id.conversation)?;
        let side = lane.as_ref().and_then(|lane| lane.side(id.role));
        Ok(side.is_some_and(|side| !self.owns(side) && side.rows_in_flight().next().is_some()))
    }

    fn owns(&self, side: &EndpointRecord) -> bool {
        side.attempt_counts.in_flight.reader == self.reader
    }

    fn check_unread(&self, work: &mut Work<'_>, consume: &Consume) -> VerbResult<()> {
        let lane = work.conversation(consume.side.conversation)?;
        let side = lane.as_ref().and_then(|lane| lane.side(consume.side.role));
        if side.is_some_and(|side| (self.owns(side) || !self.is_marked) && consume.is_unread(side)) {
            return Ok(());
        }
        let text = "The message was removed, or taken over by another reader, while it waited for its turn.";
        Err(Error::new(ErrorCode::TransactionClosed, text).into())
    }
}
