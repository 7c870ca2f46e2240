//! How an open transaction learns that its messages were cancelled. That only saves work: its commit would be refused.

use std::rc::Rc;

use super::Transaction;
use crate::base::{Error, ErrorCode, Result};
use crate::model::Loss;
use crate::rules::consume::Consume;
use crate::rules::turn::SetWaiting;
use crate::runtime::call::Execute;
use crate::runtime::driver::{Driver, SCOPE};
use crate::store::{Mode, transact};
use crate::work::{ChangeSet, ReadSet, VerbResult, Work};

impl Transaction {
    /// Makes it [check](Self::check_received) by itself, whenever any context has cancelled running messages.
    pub(crate) fn heed_cancels(&self) {
        self.attempts.heeds_cancels.set(true);
    }

    pub(crate) fn on_cancel(self: Rc<Self>) {
        if self.attempts.heeds_cancels.get() && self.is_open() {
            let spawn = Rc::clone(&self.core.host.spawn);
            // If the check fails, the commit is still refused.
            spawn(Box::pin(async move { drop(self.check_received().await) }));
        }
    }

    /// Rolls back and calls [`on_lost`](Self::on_lost) if a message that it has received was cancelled. If one of its
    /// calls is under way, it waits for that and checks again.
    ///
    /// # Errors
    /// `TransactionClosed` if it is rolled back, or has ended otherwise; storage errors.
    pub async fn check_received(&self) -> Result<()> {
        let is_calling = self.state.borrow().is_none();
        self.lose_if_cancelled().await?;
        if is_calling {
            // That call may be a receive which read its rows before they were cancelled.
            self.return_state(self.borrow_state().await?);
            self.lose_if_cancelled().await?;
        }
        Ok(())
    }

    /// Says whether the handler waits for its turn to send. While it does, its messages do not count as running, and can be
    /// cancelled or replaced. The handler may send only after the call with `false` has succeeded. If the receive was not
    /// [marked](Self::is_marked), that call stores the mark, and also succeeds if there is still no room for it.
    ///
    /// # Errors
    /// `TransactionClosed` if a message has gone meanwhile, or the transaction has ended; storage errors.
    pub async fn set_waiting(&self, is_waiting: bool) -> Result<()> {
        self.check_open()?;
        let (received, is_marked) = (self.cancellable.borrow().clone(), self.is_marked());
        if !is_marked {
            self.attempts.note_marks(&received);
        }
        let verb = SetWaiting { reader: self.attempts.reader.get(), received, is_waiting, is_marked };
        let Err(error) = self.core.commit_own(verb).await else {
            return Ok(());
        };
        self.lose_if_cancelled().await?;
        if is_marked || error.code() != ErrorCode::QuotaExceeded { Err(error) } else { Ok(()) }
    }

    async fn lose_if_cancelled(&self) -> Result<()> {
        let received = self.cancellable.borrow().clone();
        if self.is_open() && !received.is_empty() {
            let check = transact(&*self.core.host.store, &SCOPE, Mode::ReadOnly, async |tx| {
                self.core.check_database(tx).await?;
                let (mut reads, mut changes) = (ReadSet::default(), ChangeSet::default());
                let mut driver = Driver::new(&self.core, tx, &mut reads, &mut changes);
                driver.look(|work| loss(work, self.number, &received)).await
            });
            if let Some(loss) = check.await.map_err(Error::from)? {
                self.lose(loss);
            }
        }
        self.check_open()
    }
}

fn loss(work: &mut Work<'_>, transaction: u64, received: &[Consume]) -> VerbResult<Option<Loss>> {
    work.need(received.iter().map(|consume| consume.side.conversation), [])?;
    for consume in received {
        let lane = work.conversation(consume.side.conversation)?;
        if !lane.as_ref().and_then(|lane| lane.side(consume.side.role)).is_some_and(|side| consume.is_unread(side)) {
            // After a takeover, the other reader may have finished the message.
            return Ok(Some(if work.has_leases(transaction)? { Loss::Cancelled } else { Loss::LockStolen }));
        }
    }
    Ok(None)
}
