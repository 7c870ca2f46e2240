//! GET CONVERSATION GROUP.

use std::rc::Rc;

use crate::base::{Instant, Result};
use crate::model::time_units::check_duration;
use crate::rules::receive_order::ReceiveOrder;
use crate::verbs::receive::{check_timeout, receivable};
use crate::work::{Needs, ReserveShare, Stores, Then, Verb, VerbResult, Wait, Work};

/// Finds the next group that has ready rows and is not held, not even by this transaction. The transaction holds it
/// from here on. No message is read, and nothing is written.
pub(crate) struct GetConversationGroup {
    pub(crate) queue: Rc<str>,
    pub(crate) timeout: Option<f64>,
}

impl Verb for GetConversationGroup {
    type Output = Option<Rc<str>>;

    fn check(&self, now: Instant) -> Result<()> {
        check_timeout(self.timeout).and_then(|()| check_duration("timeout", self.timeout, now))
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Option<Rc<str>>> {
        let queue = work.look_up(|catalog| catalog.queue(&self.queue))?;
        receivable(work, &queue)?;
        let mut order = ReceiveOrder::of(queue.number).of_others().resume(work)?;
        while let Some(entry) = order.next(work)? {
            if work.try_lock(&entry.group)? {
                order.keep(work);
                return Ok(Some(entry.group));
            }
        }
        Ok(None)
    }

    fn then(group: &Option<Rc<str>>) -> Then {
        if group.is_some() { Then::Forget } else { Then::Wait }
    }

    fn wait(&self) -> Option<Wait> {
        Some(Wait::new(Rc::clone(&self.queue), None, self.timeout.unwrap_or(0.0)))
    }
}
