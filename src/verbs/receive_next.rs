//! The RECEIVE with which a reader goes on after a commit. It shares the commit's storage transaction, so a handled message
//! costs one storage transaction, or a share of one if several readers finish together.
//!
//! It consumes nothing. Like a transaction's first receive, it reads the rows, locks their group and stores the start of an
//! attempt. If it returns nothing, the reader ends and an ordinary RECEIVE looks again.

use std::cell::Cell;
use std::rc::Rc;

use crate::base::{CollectVec, EndpointId, Map, sort};
use crate::context::Context;
use crate::context::group_locks::Caller;
use crate::rules::consume::Consume;
use crate::rules::poison::{self, Attempt, ROLLBACKS};
use crate::rules::receive_order::ReceiveOrder;
use crate::rules::{removal, run_reader};
use crate::verbs::receive::{Receive, Received};
use crate::work::{Needs, ReadSet, ReserveShare, Stores, Then, Verb, VerbResult, Work, pass_over};

/// The first receive of a transaction that follows another.
pub(crate) struct ReceiveNext {
    pub(crate) receive: Receive,
    /// The transaction whose commit must succeed first. `None` once it has.
    pub(crate) after: Cell<Option<u64>>,
    /// Identifies the new transaction in the marks on lanes.
    pub(crate) reader: u64,
    /// That commit leaves the next row of its lane. It is first in receive order, so this needs no forecast.
    pub(crate) continues_lane: bool,
}

impl Verb for ReceiveNext {
    type Output = Received;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Received> {
        // A reader whose commit fails has to deal with that message first.
        if self.after.get().is_some_and(|previous| !work.context.locks.is_committing(previous)) {
            return Ok(Received::default());
        }
        let received = self.receive.read(work)?;
        let Some(first) = received.consumes.first().map(|consume| consume.side) else { return Ok(received) };
        let conversation = work.conversation(first.conversation)?;
        let counts = conversation.and_then(|conversation| Some(conversation.side(first.role)?.attempt_counts));
        // The messages may be poison. An ordinary RECEIVE decides that, because it can switch the queue off.
        if counts.is_some_and(|counts| counts.rollbacks + counts.unfinished >= ROLLBACKS) {
            return Ok(Received::default());
        }
        poison::count(work, first, Attempt::Begun)?;
        removal::mark_received(work, &received.consumes, &Map::default(), self.reader)?;
        Ok(received)
    }

    fn then(received: &Received) -> Then {
        Receive::then(received)
    }
}

/// For how many further endpoints a forecast reads ahead.
const LATER: usize = 16;

/// An endpoint that a reader will probably receive from.
#[derive(Debug)]
pub(crate) struct Candidate {
    side: EndpointId,
    pub(crate) group: Rc<str>,
    /// The first row and the number of the runs to read, unless they are cached.
    runs: Option<(u64, u64)>,
}

/// What the readers of one queue will probably receive in a storage transaction, by the cached ready index.
#[derive(Debug)]
pub(crate) struct Forecast {
    queue: u32,
    pub(crate) candidates: Vec<Candidate>,
    /// The endpoints after those, if their records are read now so that the next storage transactions need not wait for reads.
    later: Vec<Candidate>,
    /// How many entries the ready index must have cached for the storage transaction after this one.
    entries: usize,
}

impl Forecast {
    /// `consumes` are committed before the `readers` receive.
    pub(crate) fn new(context: &Context, queue: u32, consumes: &[&Consume], readers: usize, call: u64) -> Self {
        let (mut candidates, mut ranked, mut skipped) = (Vec::new(), Vec::new(), 0);
        let next_runs = |consume: &Consume| (consume.to, context.runs.read_ahead(consume.side, consume.to));
        for entry in context.heads.latest(queue).iter() {
            if ranked.len() >= readers + LATER.max(readers) {
                break;
            }
            let (side, group) = (entry.side, Rc::clone(&entry.group));
            let rank = |order: u64| (10u32.saturating_sub(entry.priority), order);
            match consumes.iter().rfind(|consume| consume.side == side) {
                None if context.skips.stops_any(side) => skipped += 1,
                None if context.locks.is_held_by_another(&group, Caller { call, transaction: None }) => skipped += 1,
                None => {
                    let runs = (!context.runs.has(side)).then_some((0, 1));
                    ranked.push((rank(entry.order), Candidate { side, group, runs }));
                }
                Some(consume) if consume.left.is_none() => skipped += 1,
                Some(consume) if consume.is_unordered => {
                    let runs = context.runs.get(side, consume.to).is_none().then(|| next_runs(consume));
                    ranked.push((rank(entry.order), Candidate { side, group, runs }));
                }
                Some(consume) => match context.runs.get(side, consume.to) {
                    Some(run) => {
                        let order = run.first_order + consume.to.saturating_sub(run.first());
                        ranked.push((rank(order), Candidate { side, group, runs: None }));
                    }
                    // Its place is unknown until its next run is read, so it does not count as a reader's choice.
                    None => candidates.push(Candidate { side, group, runs: Some(next_runs(consume)) }),
                },
            }
        }
        sort::by_key(&mut ranked, |(rank, _)| *rank);
        let mut ranked = ranked.into_iter().map(|(_, candidate)| candidate);
        candidates.extend(ranked.by_ref().take(readers));
        let has_new = candidates.iter().any(|candidate| !context.runs.has(candidate.side));
        let mut later: Vec<Candidate> = ranked.collect_vec();
        later.truncate(if has_new { LATER } else { 0 });
        Self { queue, entries: skipped + candidates.len() + 2 * readers + LATER, candidates, later }
    }

    /// Requests the candidates' records, so that they are read together with those of the commits.
    pub(crate) fn prefetch(&self, reads: &mut ReadSet) {
        reads.want_queue(self.queue);
        for Candidate { side, runs, .. } in self.candidates.iter().chain(&self.later) {
            reads.want_conversation(side.conversation);
            if let Some((from, count)) = runs {
                run_reader::want_runs(reads, *side, *from, *count);
            }
        }
    }

    /// Caches the runs that [`Self::prefetch`] has requested, and more of the ready index if it is running out.
    pub(crate) fn read_ahead(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let version = work.queue(self.queue)?.index_version;
        let head = work.context.heads.get(self.queue, version);
        if !head.is_some_and(|head| head.is_complete || head.entries.len() > self.entries) {
            ReceiveOrder::of(self.queue).read_ahead(work, self.entries)?;
        }
        for Candidate { side, runs, .. } in self.candidates.iter().chain(&self.later) {
            if let Some((from, count)) = runs {
                pass_over(run_reader::cache_runs(work, *side, *from, *count), &mut None)?;
            }
        }
        Ok(())
    }
}
