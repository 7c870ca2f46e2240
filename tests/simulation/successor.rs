//! A reader that receives its next messages in the commit of its previous transaction, as `activate` does.

use std::rc::Rc;

use pocket_broker::engine::Transaction;
use pocket_broker::engine::clock::Clock;

use crate::actor::Actor;
use crate::calls::{Answer, Call, Done, Wanted, received};
use crate::conformance::random::model::PLACES;
use crate::history::outcome_of;
use crate::origin::Kind;

/// An open transaction, its number among the readers, and its calls so far.
pub(crate) struct Open {
    pub(crate) transaction: Rc<Transaction>,
    pub(crate) number: u64,
    pub(crate) done: Vec<Done>,
}

impl Actor {
    /// A transaction, and those that follow it.
    pub(crate) async fn read_on(&self) {
        let mut next = self.begin();
        while let Some(open) = next {
            next = self.transact(open).await;
        }
    }

    fn begin(&self) -> Option<Open> {
        let transaction = self.broker.begin().ok()?;
        let (number, watcher) = (self.origin.readers.begin(), Rc::clone(&self.origin));
        transaction.on_lost(move |_| watcher.release(number));
        Some(Open { transaction, number, done: Vec::new() })
    }

    /// Receives from `queue`, if there is one, behind the commit of `previous`.
    pub(crate) async fn follow(&self, previous: &Transaction, queue: Option<usize>) -> Option<Open> {
        let (origin, queue) = (&*self.origin, queue?);
        let mut open = self.begin()?;
        let (top, at) = (1 + origin.below(2), origin.clock.now());
        let call = Call::Receive(queue, Wanted::AsHandler, Some(top as _), None);
        let task = (self.tab, origin.tasks.current());
        let reading = origin.readers.readings.begin(task, open.number, queue, origin.journal.len(), true);
        let answer = open.transaction.receive_after(previous, PLACES[queue], Some(top as f64)).await.map(received);
        origin.tell(|| format!("tab {} transaction {} follows with {answer:?}", self.tab, open.number));
        let bodies = match &answer {
            Ok(Answer::Received(messages)) => Some(messages.iter().filter_map(|message| message.body.text()).collect()),
            _ => None,
        };
        origin.readers.answer(self.tab, reading, bodies);
        match answer {
            Ok(answer) if !call.is_nothing(&answer) => {
                self.enter(open.number, &call, &answer);
                open.done.push(Done { call, answer, at });
                return Some(open);
            }
            Err(error) if outcome_of(&error).is_none() => {
                origin.report(Kind::Unsound, format!("{call:?} says {error:?}"))
            }
            _ => {}
        }
        origin.release(open.number);
        None
    }
}
