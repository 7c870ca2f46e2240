//! What `replace` means for running messages and for a full queue.

use super::calls::{Enqueue, Id, Lane};
use super::model::{Case, Fate, Message, Model, Place};

impl Model {
    /// Whether a full queue takes the replacement that leads to `next`.
    pub(super) fn needs_no_room(&self, call: &Enqueue, next: &Self) -> bool {
        let old = self.ids(|it| it.lane.name() == call.lane.name());
        let is_awaited = self.messages.iter().any(|it| old.iter().any(|id| it.waits_for.contains(id)));
        let frees_room = |it: &Message| {
            next.find(it.id).is_none() && (call.delay.is_some() || !matches!(it.place, Place::Delayed(_)))
        };
        call.ids.len() <= if is_awaited { old.len() } else { self.ids(frees_room).len() }
    }

    /// After `cancel`: the matching messages that it has left get no further attempt.
    pub(super) fn cancel_running(&mut self, left: &[Id]) {
        for message in self.messages.iter_mut().filter(|it| left.contains(&it.id) && it.replaced.is_none()) {
            message.is_cancelled = true;
            self.dedupe.retain(|_, holder| *holder != message.id);
        }
    }

    /// Ends the replaced and cancelled messages whose attempt is over. The broker may notice a vanished transaction only later.
    pub(super) fn end_replaced(&mut self) {
        let is_over = |it: &&Message| (it.replaced.is_some() || it.is_cancelled) && it.place != Place::Running;
        let over = self.messages.iter().filter(is_over);
        let lanes: std::collections::BTreeSet<_> = over.map(|it| (it.lane, it.is_abandoned)).collect();
        for (lane, is_abandoned) in lanes {
            if !is_abandoned || self.choose() {
                let is_it =
                    |it: &Message| it.lane == lane && it.is_abandoned == is_abandoned && it.place != Place::Running;
                // First, because a replacement no longer waits for its own key, so a cancel there does not hold it.
                self.end_replaced_in(lane);
                self.cancel(&self.ids(|it| it.is_cancelled && is_it(it)));
            }
        }
    }

    fn end_replaced_in(&mut self, lane: Lane) {
        let old = self.ids(|it| it.lane == lane && it.replaced.is_some());
        let Some((by, unfinished)) = old.iter().fold(None, |_, id| self.get_mut(*id).replaced.take()) else { return };
        let (new, own) = (self.ids(|it| unfinished.contains(&it.id)), self.ids(|it| it.lane.name() == lane.name()));
        let mut next = self.clone();
        for message in next.messages.iter_mut().filter(|it| new.contains(&it.id)) {
            if message.waits_for.extract_if(.., |id| own.contains(id)).count() > 0 {
                message.released_at = Some(self.now);
            }
        }
        let dependents: Vec<Id> = old.iter().flat_map(|id| next.end(*id, Fate::Replaced(by))).collect();
        for id in dependents {
            let message = next.get_mut(id);
            message.waits_for.extend(&new);
            message.released_at = Some(self.now);
            if new.len() < unfinished.len() {
                next.orphan(id);
            }
        }
        if !new.iter().any(|id| next.depends_on(*id, *id)) {
            *self = next;
            self.cases.insert(Case::ReplacedWhileRunning);
        }
    }
}
