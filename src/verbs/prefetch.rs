//! What a verb will probably read and lock, so that the runtime can request it before the verb runs.
//! A wrong prediction costs time and never changes the result.

use std::rc::Rc;

use crate::base::{Decoded, EndpointId};
use crate::context::Context;
use crate::model::relay::RelayCheckpoint;
use crate::rules::membership;
use crate::store::StoreName;
use crate::verbs::Verb;
use crate::verbs::move_conversation::{Destination, Move};
use crate::verbs::receive::Span;
use crate::work::ReadSet;

impl Verb {
    /// Requests the records that it will probably need, so that they are read in one phase.
    pub(crate) fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        let named = |handle: &str| Decoded::parse(handle).map(|decoded| decoded.side);
        match self {
            Self::Send(send) => {
                if send.delay.is_some() {
                    reads.want_numbers();
                }
                for side in send.to.iter().filter_map(|handle| named(handle)) {
                    reads.want_conversation(side.conversation);
                    let (own, peer) = (context.endpoint_queues.get(side), context.endpoint_queues.get(side.peer()));
                    // The sender's queue counts retained copies, and messages that await transmission.
                    let retains =
                        |queue: &u32| context.catalog().queue_by_number(*queue).is_some_and(|own| own.retention);
                    let own = own.filter(|queue| peer.is_none() || retains(queue));
                    for queue in own.into_iter().chain(peer) {
                        reads.want_queue(queue);
                    }
                }
            }
            Self::Enqueue(enqueue) => enqueue.prefetch(context, reads),
            Self::ChangeRun(change) => change.prefetch(context, reads),
            Self::RecordStep(record) => record.prefetch(reads),
            Self::Relay(relay) => {
                reads.want(StoreName::Meta, RelayCheckpoint::key(&relay.source));
                let first = relay
                    .records
                    .first()
                    .and_then(|first| Some(context.catalog().queues.get(&first.record.queue)?.number));
                if let Some(queue) = first {
                    reads.want_queue(queue);
                }
            }
            Self::Pending(change) => {
                if let Some(queue) = context.catalog().queues.get(&change.queue) {
                    reads.want_queue(queue.number);
                }
            }
            Self::Move(Move { handle, to: Destination::Conversation(to) | Destination::Named(to) }) => {
                for side in [handle, to].into_iter().filter_map(|handle| named(handle)) {
                    reads.want_conversation(side.conversation);
                    if let Some(queue) = context.endpoint_queues.get(side) {
                        reads.want_queue(queue);
                    }
                }
            }
            Self::BeginTimer(timer) => {
                if let Some(side) = named(timer.handle()) {
                    reads.want_conversation(side.conversation);
                }
            }
            Self::End(end) => {
                if let Some(side) = named(&end.handle) {
                    reads.want_conversation(side.conversation);
                    let queues = [side, side.peer()].map(|side| context.endpoint_queues.get(side));
                    for queue in queues.into_iter().flatten() {
                        reads.want_queue(queue);
                    }
                }
            }
            Self::Receive(name, options, _) => {
                let queue = context.catalog().queues.get(name).map(|queue| queue.number);
                let side = match &options.conversation {
                    Some(handle) => named(handle),
                    None => queue.and_then(|queue| context.heads.predict(queue)).map(|entry| entry.side),
                };
                let own = side.and_then(|side| context.endpoint_queues.get(side));
                if let Some(queue) = queue.or(own) {
                    reads.want_queue(queue);
                }
                if let Some(side) = side {
                    reads.want_conversation(side.conversation);
                }
            }
            Self::CheckGroupState(read) => reads.want(StoreName::Members, membership::state_key(&read.group)),
            Self::Consume(consumes, _) => {
                for consume in consumes {
                    prefetch_endpoint(context, reads, consume.side);
                }
            }
            Self::Verdicts(verdicts, _) => {
                for item in &verdicts.items {
                    prefetch_endpoint(context, reads, item.row.side);
                }
            }
            Self::Attempts(sides, ..) => {
                for side in sides {
                    prefetch_endpoint(context, reads, *side);
                }
            }
            Self::Deliver(deliver) => deliver.prefetch(&context.catalog(), reads),
            Self::All(verbs, _) => {
                for verb in verbs {
                    match &**verb {
                        Self::BeginDialog(begun) => begun.prefetch(reads),
                        verb => verb.prefetch(context, reads),
                    }
                }
            }
            _ => {}
        }
    }

    /// The groups that it will probably lock, or find held.
    pub(crate) fn predict_groups(&self, context: &Context) -> Vec<Rc<str>> {
        let own = |handle: &str| Decoded::parse(handle).map(|decoded| Decoded { is_group: true, ..decoded }.text());
        let one = match self {
            Self::Receive(_, options, _) => match (&options.conversation, &options.group) {
                (Some(handle), _) => own(handle),
                (None, Some(group)) => Some(Rc::clone(group)),
                (None, None) => {
                    return self
                        .unfiltered_queue(context)
                        .map(|queue| context.heads.predict_groups(queue))
                        .unwrap_or_default();
                }
            },
            Self::End(end) => own(&end.handle),
            Self::BeginTimer(timer) => own(timer.handle()),
            // The destination is locked once it has been read: a handle does not say which group its conversation is in now.
            Self::Move(moved) => own(&moved.handle),
            Self::GetGroupState(group) | Self::SetGroupState(group, _) => own(group),
            _ => None,
        };
        one.into_iter().collect()
    }

    /// The queue of a RECEIVE that names no conversation and no group.
    pub(crate) fn unfiltered_queue(&self, context: &Context) -> Option<u32> {
        let Self::Receive(name, _, Span::Group | Span::Keys) = self else { return None };
        context.catalog().queues.get(name).map(|queue| queue.number).filter(|_| !self.names_a_group())
    }
}

fn prefetch_endpoint(context: &Context, reads: &mut ReadSet, side: EndpointId) {
    reads.want_conversation(side.conversation);
    if let Some(queue) = context.endpoint_queues.get(side) {
        reads.want_queue(queue);
    }
}
