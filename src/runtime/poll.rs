//! One poll: commits a [`Poll`] for a batch of what is due. The [poller](super::poller) decides when.
//!
//! A corrupt record or a full quota may fail the batch because of a single row. The poll then goes on in smaller commits,
//! first for the delayed messages and then for the due rows, so that this row holds up as little as possible.

use std::rc::Rc;

use crate::base::{Error, ErrorCode, Instant, Result};
use crate::model::Services;
use crate::rules::clock_skew::Scan;
use crate::runtime::core::Core;
use crate::store::{Bound, Key, Mode, Range, StoreName, transact};
use crate::verbs::poll::ShortenWaits;
use crate::verbs::{Poll, Polled, Which};
use crate::work::{Purpose, Verb, typed};

/// The most due rows in one storage transaction.
const ROWS: usize = 256;

/// How a commit treats the delayed messages that are due. Each failure leads to the next variant.
enum Dispatch {
    /// It sends a whole batch.
    Batch,
    /// The batch has failed, so it sends only the first run.
    FirstRun,
    /// A corrupt record keeps the first run from being sent, so it moves that run to the error queue.
    DeadLetter(Error),
}

impl Dispatch {
    fn poll(&self) -> Poll {
        match self {
            Self::Batch => Poll { which: Which::Delayed(None), rows: ROWS },
            Self::FirstRun => Poll { which: Which::Delayed(None), rows: 1 },
            Self::DeadLetter(error) => Poll { which: Which::Delayed(Some(error.clone())), rows: 1 },
        }
    }

    /// What to try after this has failed. `None`: the messages wait for the next poll.
    fn fall_back(&self, error: &Error) -> Option<Self> {
        match self {
            Self::Batch => Some(Self::FirstRun),
            Self::FirstRun if error.is_corrupt() => Some(Self::DeadLetter(error.clone())),
            Self::FirstRun | Self::DeadLetter(_) => None,
        }
    }
}

impl Core {
    /// Does one batch of what is due. Falls back to single rows if one row fails the batch.
    pub(crate) async fn poll(self: &Rc<Self>) -> Result<Polled> {
        let mut repaired = None;
        loop {
            match self.poll_all().await {
                // If the repair fails, as on a full disk, the other rows still go on.
                Err(error) if self.repair(&error, &mut repaired).await.unwrap_or(false) => {}
                Err(error) if is_row_error(&error) => return self.poll_singly().await,
                polled => return polled,
            }
        }
    }

    /// After the clock was set back, this shortens the waits instead, a page at a time. Only the last page records that it is
    /// done, so another context starts over if this one dies.
    async fn poll_all(self: &Rc<Self>) -> Result<Polled> {
        self.poller.observe(self.host.clock.now());
        let mut polled = if self.poller.was_set_back.take() {
            Polled { waits: Some(Scan::default()), ..Polled::default() }
        } else {
            self.commit_poll(Rc::new(Poll { which: Which::All, rows: ROWS })).await?
        };
        if polled.waits.is_some() {
            self.reset_backoffs().await?;
            self.reset_backoffs_of(Some(Services::AllBut(Vec::new()))).await?;
        }
        while let Some(scan) = polled.waits.take() {
            polled = self.commit_poll(Rc::new(ShortenWaits(scan))).await?;
        }
        Ok(polled)
    }

    /// Whether `next` was due when a poll began and still is. Without the second test, a clock that was set back would
    /// make the caller spin.
    pub(crate) fn is_still_due(&self, next: Option<Instant>, began: Instant) -> bool {
        next.is_some_and(|next| next <= began && next <= self.host.clock.now())
    }

    /// Polls row by row, so that a row that is corrupt or exceeds the quota does not hold up the others.
    async fn poll_singly(self: &Rc<Self>) -> Result<Polled> {
        let now = self.host.clock.now();
        let mut all = self.poll_delayed(now).await?;
        let delayed = all.next.take();
        let mut range = Range::all();
        loop {
            let first_row = Poll { which: Which::Due(range.clone()), rows: 1 };
            match self.commit_poll(Rc::new(first_row)).await {
                Ok(polled) => {
                    all.moved += polled.moved;
                    all.next = polled.next;
                }
                Err(error) if is_row_error(&error) => {
                    let keys =
                        transact::<Vec<Key>, Error>(&*self.host.store, &[StoreName::Due], Mode::ReadOnly, async |tx| {
                            tx.get_keys(StoreName::Due, &range, Some(2)).await
                        });
                    let mut keys = keys.await?.into_iter();
                    let Some(left) = keys.next() else { return Err(error) };
                    range.lower = Bound::Excluding(left);
                    all.next = keys.next().and_then(|key| key.to_value().item(0).number());
                    all.problem = Some(error);
                }
                Err(error) => return Err(error),
            }
            if !self.is_still_due(all.next, now) {
                break;
            }
        }
        all.again_by(delayed);
        Ok(all)
    }

    /// Dispatches as many delayed messages as fit, before any lifetime that has ended meanwhile.
    async fn poll_delayed(self: &Rc<Self>, now: Instant) -> Result<Polled> {
        let mut all = Polled::default();
        let mut next = Some(Dispatch::Batch);
        while let Some(dispatch) = next {
            next = match self.commit_poll(Rc::new(dispatch.poll())).await {
                Ok(polled) => {
                    all.moved += polled.moved;
                    all.next = polled.next;
                    self.is_still_due(polled.next, now).then_some(Dispatch::Batch)
                }
                Err(error) if is_row_error(&error) => {
                    let fallback = dispatch.fall_back(&error);
                    all.problem = Some(error);
                    fallback
                }
                Err(error) => return Err(error),
            };
        }
        Ok(all)
    }

    async fn commit_poll(self: &Rc<Self>, poll: Rc<dyn Verb>) -> Result<Polled> {
        // Expiry may ask for the lock of a group, to learn whether a handler is running.
        let locking = self.locking();
        typed(self.commit(poll, Purpose::Commit, locking.call, None, None).await?.output)
    }
}

/// Whether a single row may have caused the error, so that the others can go on.
fn is_row_error(error: &Error) -> bool {
    error.is_corrupt() || error.code() == ErrorCode::QuotaExceeded
}
