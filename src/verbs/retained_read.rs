//! The commit's check of the retained rows that a transaction has read.
//!
//! It runs at the place of the read among the transaction's verbs, so the transaction's own rows are the same both times.

use std::rc::Rc;

use crate::base::{CollectVec, EndpointId, Error, ErrorCode, Map};
use crate::model::message::count;
use crate::model::{EndpointRecord, Interval};
use crate::rules::membership;
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work, pass_over};

/// Whose retained rows were read.
#[derive(Clone, Debug)]
pub(crate) enum Retainer {
    Endpoint(EndpointId),
    Group(Rc<str>),
}

/// How far an endpoint's retained rows reach. Only a new one raises a number: an arrival or a retention limit does not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Reach {
    received: u64,
    system: u64,
    sent: u64,
}

impl Reach {
    fn of(side: &EndpointRecord) -> Self {
        let end = |intervals: &[Interval]| intervals.last().map_or(0, |last| last.to);
        Self {
            received: end(&side.kept_intervals),
            system: side.next_system.saturating_sub(count(side.system.len())),
            sent: end(&side.copied_intervals),
        }
    }
}

/// What a transaction has seen of retained rows.
#[derive(Clone, Debug)]
pub(crate) struct RetainedRead {
    of: Retainer,
    seen: Map<EndpointId, Reach>,
    /// The read has locked the group, so no other reader may have received from it since.
    is_locked: bool,
    /// The transaction ends one of the endpoints, which deletes its retained rows, seen or not.
    is_ended: bool,
}

impl Verb for RetainedRead {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Fails the commit if the read has missed a row. A lock does not rule that out: it may have been lost, and SEND
    /// takes none. Unless the transaction ends the conversation, another's send just counts as coming after it.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let current = reaches(work, &self.of)?;
        let has_grown = current.iter().any(|(side, now)| {
            let seen = self.seen.get(side).copied().unwrap_or_default();
            now.received > seen.received || now.system > seen.system || (self.is_ended && now.sent > seen.sent)
        });
        let has_left = self.seen.iter().any(|(side, seen)| *seen != Reach::default() && !current.contains_key(side));
        if !has_grown && !has_left {
            return Ok(());
        }
        let text = "The retained messages that this transaction has read have changed since. Run the transaction again: it sees what is there now.";
        work.reject(Error::new(ErrorCode::Conflict, text))
    }
}

impl RetainedRead {
    pub(crate) fn new(work: &mut Work<'_>, of: Retainer, is_locked: bool) -> VerbResult<Self> {
        Ok(Self { seen: reaches(work, &of)?, of, is_locked, is_ended: false })
    }

    /// The check for a transaction that ends these endpoints. `None`: nothing rests on the read.
    pub(crate) fn for_commit(&self, ended: &[EndpointId]) -> Option<Self> {
        let is_ended = ended.iter().any(|side| self.seen.contains_key(side));
        (self.is_locked || is_ended).then(|| Self { is_ended, ..self.clone() })
    }
}

fn reaches(work: &mut Work<'_>, of: &Retainer) -> VerbResult<Map<EndpointId, Reach>> {
    let sides = match of {
        Retainer::Endpoint(side) => vec![*side],
        Retainer::Group(group) => {
            membership::members(work, group)?.into_iter().chain(membership::stored_alone(work, group)?).collect_vec()
        }
    };
    work.need(sides.iter().map(|side| side.conversation), [])?;
    let mut reaches = Map::default();
    for id in sides {
        // An unreadable endpoint shows no rows.
        let conversation = pass_over(work.conversation(id.conversation), &mut None)?.flatten();
        let side = conversation.as_ref().and_then(|conversation| conversation.side(id.role));
        if let Some(side) = side.filter(|side| !side.state.is_over()) {
            reaches.insert(id, Reach::of(side));
        }
    }
    Ok(reaches)
}
