//! What a verb will probably read and lock, so that the runtime can request it before the verb runs.
//! A wrong prediction costs time and never changes the result.

use crate::base::ids::{Decoded, SideId};
use crate::context::Context;
use crate::rules::membership;
use crate::store::StoreName;
use crate::verbs::Verb;
use crate::verbs::move_conversation::{Destination, Move};
use crate::work::read_set::Reads;
use std::rc::Rc;

impl Verb {
    /// Asks for what it will probably need: read together, in one phase.
    pub(crate) fn guess(&self, context: &Context, reads: &mut Reads) {
        let named = |handle: &str| Decoded::parse(handle).map(|decoded| decoded.side);
        match self {
            Self::Send(send) => {
                for side in send.to.iter().filter_map(|handle| named(handle)) {
                    reads.want_conversation(side.conversation);
                    let (own, far) = (context.routes.get(side), context.routes.get(side.far()));
                    // Its own queue counts what is kept, or what goes elsewhere.
                    let retains =
                        |queue: &u32| context.catalog().queue_by_number(*queue).is_some_and(|own| own.retention);
                    let own = own.filter(|queue| far.is_none() || retains(queue));
                    own.into_iter().chain(far).for_each(|queue| reads.want_queue(queue));
                }
            }
            Self::Enqueue(enqueue) => enqueue.guess(context, reads),
            Self::Move(Move { handle, to: Destination::Conversation(to) | Destination::Named(to) }) => {
                for side in [handle, to].into_iter().filter_map(|handle| named(handle)) {
                    reads.want_conversation(side.conversation);
                    context.routes.get(side).into_iter().for_each(|queue| reads.want_queue(queue));
                }
            }
            Self::BeginTimer(timer) => {
                named(timer.handle()).into_iter().for_each(|side| reads.want_conversation(side.conversation));
            }
            Self::End(end) => {
                if let Some(side) = named(&end.handle) {
                    reads.want_conversation(side.conversation);
                    let queues = [side, side.far()].map(|side| context.routes.get(side));
                    queues.into_iter().flatten().for_each(|queue| reads.want_queue(queue));
                }
            }
            Self::Receive(name, options) => {
                let queue = context.catalog().queues.get(name).map(|queue| queue.number);
                let side = match &options.conversation {
                    Some(handle) => named(handle),
                    None => queue.and_then(|queue| context.heads.guess(queue)).map(|turn| turn.side),
                };
                let own = side.and_then(|side| context.routes.get(side));
                queue.or(own).into_iter().for_each(|queue| reads.want_queue(queue));
                side.into_iter().for_each(|side| reads.want_conversation(side.conversation));
            }
            Self::CheckGroupState(read) => reads.want(StoreName::Members, membership::state_key(&read.group)),
            Self::Take(takes) => takes.iter().for_each(|take| guess_side(context, reads, take.side)),
            Self::Attempts(sides, _) => sides.iter().for_each(|side| guess_side(context, reads, *side)),
            Self::Deliver(deliver) => deliver.guess(&context.catalog(), reads),
            Self::All(verbs, _) => verbs.iter().for_each(|verb| verb.guess(context, reads)),
            _ => {}
        }
    }

    /// The groups that it will probably lock, or find held.
    pub(crate) fn guess_groups(&self, context: &Context) -> Vec<Rc<str>> {
        let own = |handle: &str| Decoded::parse(handle).map(|decoded| Decoded { is_group: true, ..decoded }.text());
        let one = match self {
            Self::Receive(_, options) => match (&options.conversation, &options.group) {
                (Some(handle), _) => own(handle),
                (None, Some(group)) => Some(Rc::clone(group)),
                (None, None) => {
                    return self.line(context).map(|queue| context.heads.guess_groups(queue)).unwrap_or_default();
                }
            },
            Self::End(end) => own(&end.handle),
            Self::BeginTimer(timer) => own(timer.handle()),
            // The other one is asked for when it is known: a handle does not say which group its conversation is in now.
            Self::Move(moved) => own(&moved.handle),
            Self::GetGroupState(group) | Self::SetGroupState(group, _) => own(group),
            _ => None,
        };
        one.into_iter().collect()
    }

    /// The queue from which it receives whatever is first in line, if it does.
    pub(crate) fn line(&self, context: &Context) -> Option<u32> {
        let Self::Receive(name, _) = self else { return None };
        context.catalog().queues.get(name).map(|queue| queue.number).filter(|_| !self.names_a_group())
    }
}

fn guess_side(context: &Context, reads: &mut Reads, side: SideId) {
    reads.want_conversation(side.conversation);
    context.routes.get(side).into_iter().for_each(|queue| reads.want_queue(queue));
}
