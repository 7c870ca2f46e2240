//! Audits nodes and outcomes.

use std::collections::BTreeMap;

use super::{Audit, Expected, records};
use crate::base::{Body, Result, Value};
use crate::model::conversation::links::LinkState;
use crate::model::delayed::run::Run;
use crate::model::dependency::{Location, NODES, Node};
use crate::model::lane::ROLE;
use crate::model::message::count;
use crate::model::outcome::{OUTCOMES, OutcomeKeys};
use crate::model::{Class, Conversation, Dependency, Due, DueKind, MessageOutcome, MessageRef, Numbers};
use crate::store::{Key, StoreName, Tx};

/// What the checks need besides conversations and runs.
pub(super) struct Related {
    members: Vec<(Key, Value)>,
    pub(super) delayed: Vec<MessageRef>,
    delayed_nodes: u64,
}

impl Related {
    pub(super) async fn read(tx: &Tx) -> Result<Self> {
        let runs = records(tx, StoreName::Delayed).await?;
        let runs = runs.iter().filter_map(|(key, record)| Run::read(&key.to_value(), record).ok());
        let numbers = Numbers::read(tx.get(StoreName::Meta, &Numbers::key()).await?.as_ref());
        Ok(Self {
            members: records(tx, StoreName::Members).await?,
            delayed: runs.flat_map(|run| run.messages).filter_map(|delayed| delayed.message()).collect(),
            delayed_nodes: numbers.map_or(0, |numbers| numbers.delayed_nodes),
        })
    }

    fn tagged(&self, tag: &str) -> Vec<(Key, Value)> {
        self.members.iter().filter(|(key, _)| key.to_value().item(0).text().as_deref() == Some(tag)).cloned().collect()
    }
}

impl Audit {
    pub(super) fn check_nodes(&mut self, conversations: &BTreeMap<u64, Conversation>, expected: &mut Expected) {
        let nodes: Vec<_> =
            self.related.tagged(NODES).iter().filter_map(|(_, record)| Node::read(record).ok()).collect();
        let mut lowest: BTreeMap<Dependency, u64> = BTreeMap::new();
        for (key, rank) in nodes.iter().filter_map(|node| node.message.dependency().zip(node.rank)) {
            lowest.entry(key).and_modify(|lowest| *lowest = rank.min(*lowest)).or_insert(rank);
        }
        let mut blocked = 0;
        for node in &nodes {
            expected.members.extend(node.lookups().chain([node.message.node_key()]));
            if node.waits.iter().any(|wait| wait.is_met == lowest.get(&wait.on).is_some_and(|rank| *rank <= wait.rank))
            {
                self.find("node", node, "a wait does not match the ranks of its key");
            }
            if self.message_at(conversations, node).is_none_or(|message| message != node.message) {
                self.find("node", node, "its message is not there, or its lane is not linked");
            }
            let Some((id, number)) = node.row() else { continue };
            let lane = conversations.get(&id.conversation).filter(|lane| !lane.has_failed());
            let Some(side) = lane.and_then(|lane| lane.side(ROLE)) else { continue };
            blocked += u64::from(!node.is_released());
            let is_right = match side.link_state(number) {
                Some(LinkState::OnHold) => node.hold.is_some(),
                Some(LinkState::Blocked) => node.hold.is_none() && !node.is_released(),
                _ => node.is_released(),
            };
            if !is_right {
                self.find("node", node, "its row has another state");
            }
        }
        let links = conversations.values().filter_map(|lane| lane.side(ROLE)?.links.as_ref());
        let spans = links.flat_map(|links| &links.spans).filter(|span| !matches!(span.state, LinkState::Expires(_)));
        let stated = (spans.map(|span| span.to.saturating_sub(span.from)).sum(), self.related.delayed_nodes);
        let counted = (blocked, count(nodes.iter().filter(|node| node.location == Location::Delayed).count()));
        if stated != counted {
            self.find("blocked rows and delayed nodes", stated, format!("a recount gives {counted:?}"));
        }
    }

    /// The unread message at a node's location.
    fn message_at(&self, conversations: &BTreeMap<u64, Conversation>, node: &Node) -> Option<MessageRef> {
        let Location::Row((id, row @ (class, number))) = node.location else {
            return self.related.delayed.iter().find(|message| **message == node.message).cloned();
        };
        let lane = conversations.get(&id.conversation)?;
        let links = lane.side(ROLE).filter(|side| side.is_unread(row))?.links.as_ref()?;
        let run = self.runs.get(&id)?.iter().find(|run| run.class == class && run.last >= number)?;
        let index = usize::try_from(number.checked_sub(run.first())?).ok()?;
        let lacks_rank = class == Class::Received && number < links.ranked && node.rank.is_none();
        lane.message(run.row_with(index, Body::none()).id).filter(|_| !lacks_rank)
    }

    pub(super) fn check_outcomes(&self, expected: &mut Expected) {
        for (key, record) in self.related.tagged(OUTCOMES) {
            let kept = self.catalog.queues.values().filter(|queue| queue.keep_outcomes > 0.0);
            let Some(keys) = kept.map(|queue| OutcomeKeys(queue.number)).find(|keys| keys.all().contains(&key)) else {
                continue;
            };
            if let Ok((_, entry)) = MessageOutcome::read(&record) {
                expected.members.extend(keys.entries(&entry).into_iter().chain([keys.outcome(&entry.id)]));
            } else if key == keys.due(key.to_value().item(3).text().map(Into::into).as_ref()) {
                expected.due.extend(Due::read(&record).map(|due| due.key()));
                expected.members.insert(key);
            }
        }
        // No record refers to those for a key, or for outcomes from the future.
        let is_of_outcomes =
            |key: &&Key| Due::read(&key.to_value()).is_some_and(|due| matches!(due.kind, DueKind::Outcomes(_)));
        expected.due.extend(self.due.iter().filter(is_of_outcomes).cloned());
    }
}
