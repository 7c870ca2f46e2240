//! Accepts envelopes from remote brokers.

use std::rc::Rc;

use super::Broker;
use crate::base::{ErrorCode, Result, join_all};
use crate::model::{Counts, GivenEnvelope, Notification};
use crate::runtime::call::Execute;
use crate::verbs::deliver::delivery::refuse_given;
use crate::verbs::{Deliver, DeliverContext, Delivery};

/// The default limit, per queue, on unfinished conversations that remote brokers began.
pub const MAX_INBOUND_CONVERSATIONS: u64 = 10_000;

impl Broker {
    /// Accepts envelopes from remote brokers. Returns one [`Delivery`] per envelope, in order, after the commit. A
    /// malformed or forbidden envelope is refused with a reason. One that can't be stored now gets [`Delivery::Later`]
    /// and must be delivered again.
    ///
    /// # Errors
    /// `Closed`.
    pub async fn deliver(&self, envelopes: Vec<GivenEnvelope>, context: DeliverContext) -> Result<Vec<Delivery>> {
        self.check_open()?;
        let (context, mut notification) = (Rc::new(context), Notification::default());
        let read: Vec<_> = envelopes
            .into_iter()
            .map(|given| match given.read() {
                Ok(envelope) => {
                    let (shown, context) = (given.shown(), Rc::clone(&context));
                    let is_early = given.has_flag("early");
                    Ok(Deliver { envelope, is_early, shown, context, max: self.max_inbound })
                }
                Err(refusal) => Err(refuse_given(&given, &refusal, &mut notification)),
            })
            .collect();
        let dropped = crate::model::message::count(notification.dropped.len());
        self.tally.add(&Counts { dropped, ..Counts::default() });
        self.core.announce(&notification);
        // Each envelope is a verb of its own: they share a storage transaction, but fail independently.
        let all = join_all(read.into_iter().map(|read| self.deliver_one(read))).await;
        all.into_iter().collect()
    }

    async fn deliver_one(&self, read: std::result::Result<Deliver, Delivery>) -> Result<Delivery> {
        let deliver = match read {
            Ok(deliver) => deliver,
            Err(refused) => return Ok(refused),
        };
        match self.call(deliver).await {
            Ok(delivery) => Ok(delivery),
            Err(error) if error.code() == ErrorCode::Closed => Err(error),
            Err(error) => Ok(Delivery::Later { after: None, reason: error.to_string().into() }),
        }
    }
}
