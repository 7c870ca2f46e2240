//! Audits delayed messages, their counters and the records that point to them.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::{Audit, Expected, keys, records};
use crate::base::{Decoded, EndpointId, Result};
use crate::model::delayed::Place;
use crate::model::delayed::run::Run;
use crate::model::message::count;
use crate::model::{Conversation, Delayed, DelayedCounts, Numbers};
use crate::rules::delayed::handoff::{self, Location};
use crate::rules::delayed::tombstones;
use crate::store::{Key, StoreName, Tx};

/// The contents of the `delayed` store, and the stored count of its messages.
#[derive(Default)]
pub(crate) struct Waiting {
    runs: Vec<Run>,
    /// The messages in the handoff. `named` has the name records of all that entered it and are not dispatched yet.
    in_handoff: Vec<Delayed>,
    named: Vec<(Uuid, Location)>,
    problems: Vec<String>,
    counted: u64,
    by_queue: Option<DelayedCounts>,
}

impl Waiting {
    pub(crate) async fn read(tx: &Tx) -> Result<Self> {
        let mut waiting = Self::default();
        for (key, record) in records(tx, StoreName::Delayed).await? {
            let value = key.to_value();
            let read = match value.item(0).text().as_deref() {
                Some("gone") => tombstones::read(&record).map(drop),
                Some(_) => {
                    let read = handoff::stamp_of(&value).and_then(|stamp| handoff::read(stamp, &record));
                    read.map(|delayed| waiting.in_handoff.push(delayed))
                }
                None => Run::read(&value, &record).map(|run| waiting.runs.push(run)),
            };
            if let Err(problem) = read {
                waiting.problems.push(format!("delayed messages {key:?}: {problem:?}"));
            }
        }
        for (key, record) in records(tx, StoreName::Members).await? {
            let value = key.to_value();
            if value.item(0).text().as_deref() != Some("h") {
                continue;
            }
            match (value.item(1).text().and_then(|id| Uuid::try_parse(&id).ok()), handoff::read_name(&record)) {
                (Some(id), Ok(location)) => waiting.named.push((id, location)),
                (_, problem) => waiting.problems.push(format!("name {key:?}: {problem:?}")),
            }
        }
        let key = Key::from("numbers");
        if keys(tx, StoreName::Meta).await?.contains(&key) {
            let numbers = Numbers::read(tx.get(StoreName::Meta, &key).await?.as_ref())?;
            waiting.counted = numbers.delayed;
            waiting.by_queue = numbers.delayed_by_queue;
        }
        Ok(waiting)
    }
}

impl Audit {
    pub(crate) fn check_delayed(&mut self, conversations: &BTreeMap<u64, Conversation>, expected: &mut Expected) {
        let Waiting { runs, in_handoff, named, problems, counted, by_queue } = std::mem::take(&mut self.waiting);
        self.found.extend(problems);
        let recount = runs.iter().map(|run| run.key.count).sum::<u64>() + count(in_handoff.len());
        if counted != recount {
            self.find("delayed messages", counted, format!("a recount gives {recount}"));
        }
        if let Some(counts) = by_queue {
            self.check_by_queue(&counts, &runs);
        }
        let mut sides: BTreeMap<EndpointId, u64> = BTreeMap::new();
        self.check_handoff(&in_handoff, &named, &mut sides, expected);
        let mut before: Option<Place> = None;
        for run in &runs {
            if let (Some(side), Some(mark)) = (run.key.side, run.key.mark()) {
                *sides.entry(side).or_default() += run.key.count;
                expected.members.insert(mark);
            }
            expected.members.extend(run.lookup());
            for delayed in &run.messages {
                if before.replace(delayed.place).is_some_and(|before| before.key() >= delayed.place.key()) {
                    self.find("delayed message", delayed.id, "it is not behind those that were stored before it");
                }
                self.check_message(delayed, conversations, expected);
            }
        }
        for conversation in conversations.values() {
            for role in [crate::base::Role::Initiator, crate::base::Role::Target] {
                let Some(side) = conversation.side(role) else { continue };
                let id = conversation.id_of(role);
                let waiting = sides.get(&id).copied().unwrap_or(0);
                if side.delayed != waiting {
                    self.find(
                        "side",
                        id,
                        format!("it says that {} messages are delayed, and {waiting} are", side.delayed),
                    );
                }
            }
        }
    }

    fn check_by_queue(&mut self, counts: &DelayedCounts, runs: &[Run]) {
        let mut recount: BTreeMap<&str, u64> = BTreeMap::new();
        for (queue, _) in runs.iter().flat_map(|run| &run.messages).filter_map(|delayed| delayed.to.queue_and_key()) {
            *recount.entry(queue).or_default() += 1;
        }
        let are_equal = recount.iter().all(|(queue, count)| counts.of(queue) == *count);
        if !are_equal || counts.total() != recount.values().sum::<u64>() {
            self.find("delayed messages by queue", counts, format!("a recount gives {recount:?}"));
        }
    }

    fn check_handoff(
        &mut self,
        in_handoff: &[Delayed],
        named: &[(Uuid, Location)],
        sides: &mut BTreeMap<EndpointId, u64>,
        expected: &mut Expected,
    ) {
        for (id, found) in named {
            if let Some(side) = found.side {
                *sides.entry(side).or_default() += 1;
                expected.members.insert(handoff::mark(side, found.place.stamp));
            }
            expected.members.insert(handoff::name(*id));
        }
        for delayed in in_handoff {
            let location = Location::of(delayed, false);
            if !named.contains(&(delayed.id, location)) {
                self.find("delayed message", delayed.id, "it is in the hop, and has no name");
            }
            if delayed.is_large() && !self.bodies.remove(&delayed.body_key()) {
                self.find("delayed message", delayed.id, "its body is missing");
            }
        }
    }

    fn check_message(
        &mut self,
        delayed: &Delayed,
        conversations: &BTreeMap<u64, Conversation>,
        expected: &mut Expected,
    ) {
        if let Some(decoded) = delayed.handle().and_then(|handle| Decoded::parse(handle)) {
            let conversation = conversations.get(&decoded.side.conversation);
            if !conversation.is_some_and(|conversation| conversation.has(decoded)) {
                self.find("delayed message", delayed.id, "its conversation is gone");
            }
        }
        if delayed.is_named {
            expected.members.insert(Delayed::name(delayed.id));
        } else if Place::of(delayed.id) != Some(delayed.place) {
            self.find("delayed message", delayed.id, "nothing leads to it");
        }
        if delayed.is_large() && !self.bodies.remove(&delayed.body_key()) {
            self.find("delayed message", delayed.id, "its body is missing");
        }
    }
}
