//! Audits dedupe keys and their holders.

use std::collections::{BTreeMap, BTreeSet};

use super::{Audit, Expected};
use crate::base::Body;
use crate::model::Conversation;
use crate::model::message::count;
use crate::rules::dedupe::audited;
use crate::rules::dedupe::holders::{self, Holder};
use crate::rules::delayed::handoff;

impl Audit {
    pub(super) fn check_dedupe_keys(&mut self, conversations: &BTreeMap<u64, Conversation>, expected: &mut Expected) {
        let range = holders::range(&[]);
        let keys = || self.members.iter().filter(|key| range.contains(key));
        expected.members.extend(keys().cloned());
        let holders: Vec<Holder> = keys().filter_map(|key| Holder::read(&key.to_value()).ok()).collect();

        // The ids of the unread and delayed messages, and of those among them that are in the error queue.
        let mut pending: BTreeSet<_> = self.related.delayed.iter().map(|message| message.id).collect();
        let mut failed = BTreeSet::new();
        for run in self.runs.values().flatten().filter(|_| !holders.is_empty()) {
            let Some(lane) = conversations.get(&run.side.conversation) else { continue };
            for index in 0..run.count {
                if lane.side(run.side.role).is_some_and(|side| side.is_unread((run.class, run.first() + count(index))))
                {
                    let id = run.row_with(index, Body::none()).id;
                    pending.insert(id);
                    failed.extend(lane.has_failed().then_some(id));
                }
            }
        }
        for Holder { message, .. } in &holders {
            if !pending.contains(&message.id) && !self.members.contains(&handoff::name(message.id)) {
                self.find("holder", message, "its message is gone");
            }
        }
        for queue in self.catalog.queues.values().cloned().collect::<Vec<_>>() {
            let counted = count(holders.iter().filter(|holder| holder.message.queue == queue.name).count());
            if self.queues.get(&queue.number).is_some_and(|stated| stated.dedupe_holders != counted) {
                self.find("holders of", &queue.name, format!("a recount gives {counted}"));
            }
        }

        let outlasting: BTreeSet<_> = holders.iter().filter(|one| one.outlasts).map(|one| one.message.id).collect();
        for (key, record) in std::mem::take(&mut self.dedupe_keys) {
            match audited(&key, &record) {
                Some((_, Some(due))) => _ = expected.due.insert(due),
                Some((record, None)) if outlasting.contains(&record.message) && !failed.contains(&record.message) => {}
                Some(_) => self.find("id", &key, "it never expires, and no message waits or runs with it"),
                None => self.find("id", &key, "it can't be read"),
            }
        }
    }
}
