//! A transaction's commit: its verbs, all or nothing.

use std::rc::Rc;

use crate::base::{CollectVec, EndpointId};
use crate::context::Context;
use crate::model::Loss;
use crate::rules::consume::Consume;
use crate::rules::dependencies::link;
use crate::rules::finish::{self, Results};
use crate::rules::outcomes;
use crate::rules::verdicts::Verdicts;
use crate::verbs::Begun;
use crate::work::{Addressee, Interrupt, Needs, Ran, ReadSet, ReserveShare, Stores, Then, Verb, VerbResult, Work};

/// Runs a verb. After its last page, the messages that it has finished get their outcomes.
pub(crate) fn run(verb: &dyn Verb, work: &mut Work<'_>) -> VerbResult<Ran> {
    let ran = verb.run_erased(work)?;
    if !matches!(ran.then, Then::NextPage(_)) {
        finish::settle(work)?;
    }
    Ok(ran)
}

pub(crate) struct Commit {
    pub(crate) verbs: Vec<Rc<dyn Verb>>,
    /// How often the page had been suspended when the commit was requested.
    pub(crate) closings: u64,
}

impl Verb for Commit {
    type Output = ();

    fn needs(&self) -> Needs {
        let mut all = Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole };
        for Needs { stores, bytes, reserve } in self.verbs.iter().map(|verb| verb.needs()) {
            all = Needs { stores: all.stores.max(stores), bytes: all.bytes + bytes, reserve: all.reserve.min(reserve) };
        }
        let finishes =
            |verb: &Rc<dyn Verb>| verb.downcast::<Finish>().is_some() || verb.downcast::<Verdicts>().is_some();
        if self.verbs.iter().any(finishes) { Needs { reserve: ReserveShare::Whole, ..all } } else { all }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        if work.context.gate.closings() != self.closings {
            // The page was suspended and released the groups, so other readers may have held them since.
            return work.reject(Loss::Suspended.error());
        }
        let done = work.changes.progress.as_ref().map_or(0, |(done, _)| *done);
        if done == 0 {
            if work.changes.effects > 0 && self.needs().stores == Stores::Lookups {
                return Err(Interrupt::NeedsFlush);
            }
            work.check_leases()?;
            link::read_ahead(work, &self.addressees().iter().flat_map(|to| to.after).collect_vec())?;
        }
        for (index, verb) in self.verbs.iter().enumerate().skip(done) {
            if index > done {
                work.changes.progress = Some((index, work.changes.savepoint()));
            }
            run(&**verb, work)?;
        }
        Ok(())
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        for verb in &self.verbs {
            match verb.downcast::<Begun>() {
                Some(begun) => begun.prefetch_for_later_verbs(reads),
                None => verb.prefetch(context, reads),
            }
        }
    }

    fn addressees(&self) -> Vec<Addressee<'_>> {
        self.verbs.iter().flat_map(|verb| verb.addressees()).collect_vec()
    }

    fn timer_sides(&self) -> Vec<EndpointId> {
        self.verbs.iter().flat_map(|verb| verb.timer_sides()).collect_vec()
    }

    fn keeps_ready_index(&self) -> bool {
        self.verbs.iter().all(|verb| verb.keeps_ready_index())
    }
}

/// The rows that these verbs of a transaction consume.
pub(crate) fn consumed(verbs: &[Rc<dyn Verb>]) -> impl Iterator<Item = &Consume> {
    verbs.iter().filter_map(|verb| verb.downcast::<Finish>()).flat_map(|finish| &finish.consumes)
}

/// Removes the rows that a transaction has received.
pub(crate) struct Finish {
    pub(crate) consumes: Vec<Consume>,
    pub(crate) results: Results,
}

impl Verb for Finish {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::plain_if(self.timer_sides().is_empty()), bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        for consume in &self.consumes {
            finish::received(work, consume, &self.results.borrow())?;
        }
        Ok(())
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        for consume in &self.consumes {
            reads.want_endpoint(context, consume.side);
            outcomes::prefetch(context, reads, consume);
        }
    }

    fn timer_sides(&self) -> Vec<EndpointId> {
        self.consumes.iter().filter_map(Consume::timer_side).collect_vec()
    }

    fn keeps_ready_index(&self) -> bool {
        true
    }
}
