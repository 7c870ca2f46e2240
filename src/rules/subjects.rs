//! The step of the flush that names the [subjects](crate::model::notification::Subjects) of a commit.

use crate::base::Role;
use crate::model::lane::LaneRecord;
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
