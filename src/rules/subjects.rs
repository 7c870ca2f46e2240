//! The step of the flush that names the [subjects](crate::model::notification::Subjects) of a commit.

use crate::base::Role;
use crate::model::lane::{LaneRecord, ROLE, STUCK_RUNS, TURNED_RUNS, WAITING_RUNS};
use crate::model::{Conversation, Notification, Outgoing, Retry};
use crate::work::Work;

pub(crate) fn flush(work: &mut Work<'_>) {
    let changes = &mut *work.changes;
    if changes.notification.is_empty() {
        return;
    }
    for cached in changes.conversations.values().filter(|cached| cached.dirty) {
        for conversation in cached.stored.iter().chain(&cached.current) {
            name(&mut changes.notification, conversation);
            if let Some(side) = conversation.side(ROLE).filter(|side| work.catalog.is_saga(side.service)) {
                let is_stuck = side.retry.as_deref().is_some_and(Retry::is_stuck);
                let may_wait = !side.timers.is_empty() || (side.unread == 0 && conversation.closes.is_none());
                // Only its history tells. The saga's verbs name the changes that its record does not show.
                let may_have_turned =
                    side.retry.is_some() || side.unread > 1 || !side.timers.is_empty() || cached.current.is_none();
                let lists =
                    [(is_stuck, STUCK_RUNS), (may_wait || is_stuck, WAITING_RUNS), (may_have_turned, TURNED_RUNS)];
                for (_, list) in lists.into_iter().filter(|(is_concerned, _)| *is_concerned) {
                    changes.notification.subjects.add(&list.into());
                }
            }
        }
    }
    // A pause or an outage shows in every waiting message.
    let mut queues = changes.queues.values().filter_map(|cached| cached.stored.as_ref().zip(cached.current.as_ref()));
    let has_obstacles = queues.any(|(old, new)| (&old.pauses, &old.outages) != (&new.pauses, &new.outages));
    if has_obstacles || (changes.notification.delayed && work.context.host.delayed_store.is_some()) {
        changes.notification.subjects.add_all();
    }
}

fn name(notification: &mut Notification, conversation: &Conversation) {
    notification.failures |= conversation.has_failed();
    if let Some(key) = conversation.lane.as_ref().and_then(LaneRecord::enqueue_key) {
        notification.subjects.add(key);
    }
    for role in [Role::Initiator, Role::Target] {
        let Some(side) = conversation.side(role) else { continue };
        notification.failures |= side.active_retries().any(Retry::is_on_hold) || side.spans_on_hold().next().is_some();
        notification.failures |= side.outgoing.as_ref().is_some_and(Outgoing::is_on_hold);
        if notification.subjects.is_open() {
            notification.subjects.add(&conversation.handle(role));
            notification.subjects.add(&conversation.group(role));
        }
    }
}
