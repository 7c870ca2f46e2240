//! How a handler fails single messages of its batch. `rules::verdicts` has what the commit then does.

use std::cell::RefCell;
use std::rc::Rc;

use uuid::Uuid;

use super::Transaction;
use crate::base::ids::text;
use crate::base::{CollectVec, Error, Result, Value};
use crate::model::delayed::run::read_ids;
use crate::model::{Failure, Recoverability, Recovered, Report, Rows};
use crate::rules::consume::Consume;
use crate::rules::removal::Marks;
use crate::rules::verdicts::{Item, Verdicts};
use crate::runtime::call::Execute;
use crate::verbs::End;
use crate::verbs::commit::{Finish, consumed};
use crate::work::Verb;

/// What a transaction got from its first receive.
#[derive(Default)]
pub(super) struct FirstReceive {
    ids: Vec<Value>,
    consumes: Vec<Consume>,
    /// Empty until a message is looked up, which most handlers never do.
    items: Vec<Item>,
    counted: Rc<RefCell<Vec<Recovered>>>,
}

impl FirstReceive {
    pub(super) fn note(&mut self, rows: &[Rows], consumes: &[Consume]) {
        if self.consumes.is_empty() {
            (self.ids, self.consumes) = (rows.iter().map(|rows| rows.ids.clone()).collect_vec(), consumes.to_vec());
        }
    }

    /// A message, and those after it.
    fn find(&mut self, message_id: &str) -> Result<(&mut Item, &mut [Item])> {
        if self.items.is_empty() {
            let mut ids = self.ids.iter().flat_map(read_ids);
            for consume in &self.consumes {
                for (index, id) in (0..consume.count()).zip(&mut ids) {
                    self.items.push(Item {
                        id,
                        row: consume.one(index, id),
                        failure: None,
                        is_failed_or_skipped: false,
                    });
                }
            }
        }
        let id = Uuid::try_parse(message_id).ok().filter(|id| *text(*id) == *message_id);
        let index = self.items.iter().position(|item| Some(item.id) == id);
        let found = index.and_then(|index| self.items.get_mut(index..)?.split_first_mut());
        found.ok_or_else(|| Error::invalid_argument("message", "is not one of the messages that this handler got"))
    }
}

impl Transaction {
    /// How many of the messages that follow one in its batch have to wait if it [fails](Self::fail_message).
    ///
    /// # Errors
    /// As `fail_message`.
    pub fn held_up_by(&self, message_id: &str) -> Result<usize> {
        self.check_open()?;
        let mut received = self.first_receive.borrow_mut();
        let (item, later) = received.find(message_id)?;
        Ok(later.iter().take_while(|later| item.holds_up(&later.row)).count())
    }

    /// Makes the commit count a failure of the message `failure.message_id`, as [`recover`](Self::recover) would.
    /// The later messages of its key or conversation stay in the queue, and all others are done.
    ///
    /// If one of those later messages has not failed itself and the transaction has other verbs, these may be for that
    /// message, and would be repeated with it. `commit` then fails with `InvalidArgument` and leaves the transaction open.
    /// It also fails if an END would discard a message that is to be retried.
    ///
    /// # Errors
    /// `InvalidArgument` if the message is not from the transaction's first receive; `TransactionClosed`.
    pub fn fail_message(&self, failure: Failure, policy: Recoverability, report: Report, holds: bool) -> Result<()> {
        self.check_open()?;
        let mut received = self.first_receive.borrow_mut();
        let (item, _) = received.find(&failure.message_id)?;
        let mut recover = self.recovery((item.row.side, item.row.first()), failure, policy, report, holds);
        // The commit clears the marks once for all messages.
        recover.marks = Marks { sides: Vec::new(), ..recover.marks };
        (item.failure, item.is_failed_or_skipped) = (Some(Rc::new(recover)), true);
        Ok(())
    }

    /// Says that a message behind a failed one has not reached the handler, so that no verb is for it.
    #[cfg(target_arch = "wasm32")]
    pub(crate) fn skip_message(&self, message_id: &str) {
        if let Ok((item, _)) = self.first_receive.borrow_mut().find(message_id) {
            item.is_failed_or_skipped = true;
        }
    }

    /// The ids of the messages that the commit finishes, once one has [failed](Self::fail_message).
    pub(crate) fn done_messages(&self) -> Vec<Rc<str>> {
        let received = self.first_receive.borrow();
        let mut failed: Option<&Item> = None;
        let mut done = Vec::new();
        for item in &received.items {
            if failed.is_some_and(|failed| failed.holds_up(&item.row)) {
                continue;
            }
            failed = item.failure.is_some().then_some(item);
            if failed.is_none() {
                done.push(text(item.id));
            }
        }
        done
    }

    /// After the commit: what follows the failures that it has counted, in the order of the batch.
    pub fn counted_failures(&self) -> Vec<Recovered> {
        self.first_receive.borrow().counted.borrow().clone()
    }

    /// The verbs to commit. If messages have failed, their verdicts take the place of the first receive.
    pub(super) fn with_failures(&self, done: &[Rc<dyn Verb>]) -> Vec<Rc<dyn Verb>> {
        let mut verbs = done.to_vec();
        let received = self.first_receive.borrow();
        let has_failures = received.items.iter().any(|item| item.failure.is_some());
        if let Some(first) = verbs.iter_mut().find(|verb| has_failures && verb.downcast::<Finish>().is_some()) {
            let (attempts, marks) = self.attempts.current();
            let counted = Rc::clone(&received.counted);
            let results = Rc::clone(&self.results);
            *first = Rc::new(Verdicts { results, items: received.items.clone(), attempts, marks, counted });
            // The handler may have changed the bodies of the messages that stay.
            self.core.runs.clear();
        }
        verbs
    }
}

/// Refuses a commit whose other verbs would be repeated with a failed message, or would discard its retry.
pub(super) fn check_failures(verbs: &[Rc<dyn Verb>]) -> Result<()> {
    let verdicts = verbs.iter().find_map(|verb| verb.downcast::<Verdicts>());
    let Some(verdicts) = verdicts.filter(|_| verbs.len() > 1) else { return Ok(()) };
    let further: Vec<_> = consumed(verbs).collect_vec();
    let loses_retry =
        |verb: &Rc<dyn Verb>| verb.downcast::<End>().is_some_and(|end| verdicts.has_retry_in(&end.handle));
    if verdicts.may_repeat_handled_row(&further) || verbs.iter().any(loses_retry) {
        let problem = "can't fail alone, because the transaction ends its conversation or has later messages of it";
        return Err(Error::invalid_argument("message", problem));
    }
    Ok(())
}
