//! Takes in acknowledgements. The first one binds the conversation to the broker that sent it.

use super::delivery::Delivery;
use super::{Deliver, pin};
use crate::base::Role;
use crate::model::{Outgoing, State};
use crate::remote::envelope::Acknowledgement;
use crate::remote::inbound::refusal;
use crate::rules::clock_skew;
use crate::rules::remote::acknowledge::acknowledge;
use crate::rules::remote::name::find;
use crate::work::{VerbResult, Work};

/// Early messages are offered again so many milliseconds after the first acknowledgement, if they are still
/// unacknowledged. A receiver may discard those that have waited too long for the first.
const EARLY_WAIT: f64 = 600_000.0;

impl Deliver {
    pub(super) fn acknowledgement(&self, work: &mut Work<'_>, given: &Acknowledgement) -> VerbResult<Delivery> {
        if let Err(refusal) = self.check_peer(work, &given.from_broker, Some(&given.to_broker)) {
            return Ok(self.refuse(work, &refusal));
        }
        let role = if given.from_initiator { Role::Initiator } else { Role::Target };
        let Some(mut conversation) = find(work, &given.conversation_id, role)? else {
            let problem = refusal(
                "no such conversation",
                "an acknowledgement has come for a conversation that is over here, or never began",
            );
            return Ok(self.refuse(work, &problem));
        };
        if let Err(refusal) = self.check_partner(work, &conversation, role, &given.from_broker) {
            return Ok(self.refuse(work, &refusal));
        }
        let is_pinned = conversation.far_broker.is_some();
        let side = conversation.require_side_mut(role)?;
        if side.state == State::Closed {
            return Ok(Delivery::Repeated(None));
        }
        let outgoing = side.outgoing.get_or_insert_with(Outgoing::default);
        if given.sequence >= outgoing.handed {
            let problem = refusal("not sent yet", format_args!("number {} was not handed over yet", given.sequence));
            return Ok(self.refuse(work, &problem));
        }
        let is_new = given.sequence >= outgoing.acknowledged;
        if !is_new && is_pinned && outgoing.is_confirmed {
            return Ok(Delivery::Repeated(None));
        }
        let has_early = !outgoing.is_confirmed && outgoing.handed > given.sequence + 1;
        pin(&mut conversation, &given.from_broker);
        acknowledge(work, &mut conversation, role, given.sequence + 1)?;
        if has_early
            && let Some(outgoing) = conversation.side_mut(role).as_mut().and_then(|side| side.outgoing.as_mut())
        {
            clock_skew::begin(work)?;
            outgoing.offer_again_by(work.now + EARLY_WAIT);
        }
        work.save(conversation);
        Ok(if is_new { Delivery::Stored(None) } else { Delivery::Repeated(None) })
    }
}
