//! The reserve: space that the broker holds, so that it can finish messages when the quota is full.
//!
//! Finishing a message frees space, but its commit has to write a little, and browsers then allow only deletes. So the
//! object store `journal` holds a few blocks of filler. A commit that does not fit deletes one and tries again. The
//! blocks are put back before any new message is stored.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::FutureExt;

use crate::base::{Error, ErrorCode, Result, Value};
use crate::model::Notification;
use crate::runtime::core::Core;
use crate::store::{Key, Mode, Range, StoreName, Tx, noise};
use crate::work::{Needs, ReserveShare};

/// They are released one at a time, because the origin's other writers may take what a commit leaves over.
const BLOCKS: u32 = 4;
/// Above 64 KiB, LevelDB gives a value a file of its own. Its space is then free as soon as it is deleted, as in SQLite.
const BLOCK_BYTES: u32 = 131_072;
/// The most compactions between two successful commits. Chromium often needs two.
const COMPACTIONS: u32 = 4;

/// What this context knows about the reserve.
#[derive(Default)]
pub(super) struct Reserve {
    /// While blocks may be missing: the number of commits since that was noticed.
    short_for: Cell<Option<u32>>,
    /// A database that has never had room for a reserve still takes the messages that fit.
    has_existed: Cell<bool>,
    compactions: Cell<u32>,
}

impl Reserve {
    pub(super) fn allow_compactions(&self) {
        self.compactions.set(0);
    }

    /// Whether blocks may be missing.
    pub(super) fn is_short(&self) -> bool {
        self.short_for.get().is_some()
    }
}

/// How many blocks a verb may release. 0: it adds data.
pub(super) fn share(needs: Needs) -> u32 {
    match needs.reserve {
        // The last block is for finishing the messages.
        ReserveShare::ForCopy if needs.bytes < f64::from((BLOCKS - 1) * BLOCK_BYTES) => BLOCKS - 1,
        ReserveShare::ForCopy | ReserveShare::Nothing => 0,
        ReserveShare::Whole => BLOCKS,
    }
}

fn is_full(error: &Error) -> bool {
    error.code() == ErrorCode::QuotaExceeded
}

fn blocks() -> Range {
    Range::prefix(vec!["reserve".into()])
}

impl Core {
    /// Creates or completes the reserve in the background.
    pub(super) fn start_reserve(self: &Rc<Self>) {
        if self.host.store.has_quota() {
            let core = Rc::clone(self);
            // After a failure, later commits try again.
            (self.host.spawn)(async move { _ = core.refill_reserve().await }.boxed_local());
        }
    }

    /// Fails if new data would take the space of released blocks.
    pub(super) async fn require_reserve(&self) -> Result<()> {
        while self.reserve.short_for.get().is_some() {
            match self.refill_reserve().await {
                Err(error) if is_full(&error) && self.reserve.has_existed.get() => {
                    if !self.compact().await {
                        return Err(error);
                    }
                }
                // The commit will report any other trouble with the storage.
                _ => break,
            }
        }
        Ok(())
    }

    /// Frees space for a verb that has failed. Returns whether to try it again.
    pub(super) async fn make_room(&self, needs: Needs, error: &Error) -> bool {
        if !is_full(error) || !self.host.store.has_quota() {
            return false;
        }
        // Also if nothing is released here: other contexts have the same quota, and may release blocks now.
        self.reserve.short_for.set(Some(0));
        let share = share(needs);
        if share == 0 {
            return false;
        }
        if self.release_block(BLOCKS - share).await || self.compact().await {
            return true;
        }
        // The blocks did not help. If they do not fit now, later commits try again.
        _ = self.refill_reserve().await;
        false
    }

    /// Writes archive records into the space that their rows had. Each is a commit, because a browser may free it slowly.
    pub(super) async fn archive_deferred(self: &Rc<Self>, records: Vec<(Key, Value)>) {
        for (key, record) in records {
            let put = async |tx: &Tx| {
                tx.put(StoreName::Archive, key.clone(), record.clone());
                Ok(())
            };
            while let Err(error) = self.transact(&[StoreName::Archive], Mode::ReadWrite, put).await {
                self.reserve.short_for.set(Some(0));
                if !(is_full(&error) && (self.compact().await || self.release_block(1).await)) {
                    let text = format!("Dropped messages could not be archived, and are lost: {error}");
                    return self.warnings.once("archive lost", &text);
                }
            }
            self.reserve.allow_compactions();
        }
        self.announce(&Notification { archive: true, ..Notification::default() });
    }

    /// Frees space for the mark of an attempt, and returns whether it did. The last block is for finishing the message.
    pub(super) async fn make_room_for_mark(&self) -> bool {
        if !self.host.store.has_quota() {
            return false;
        }
        self.reserve.short_for.set(Some(0));
        self.release_block(1).await
    }

    /// Tries to put missing blocks back after a commit, less often the longer that fails.
    pub(super) async fn keep_reserve(&self) {
        let Reserve { short_for, compactions, .. } = &self.reserve;
        compactions.set(0);
        short_for.set(short_for.get().map(|commits| commits.saturating_add(1)));
        if short_for.get().is_some_and(u32::is_power_of_two) {
            _ = self.refill_reserve().await;
        }
    }

    /// Fails unless so many bytes fit beside the reserve, which it completes. It deletes its filler before the commit.
    pub(super) async fn require_room(&self, bytes: usize) -> Result<()> {
        self.refill_reserve().await?;
        let probe = async |tx: &Tx| {
            let filler = noise(BLOCK_BYTES);
            for number in 0..u32::try_from(bytes).unwrap_or(u32::MAX).div_ceil(BLOCK_BYTES) {
                tx.put(StoreName::Journal, Key::list(["probe".into(), number.into()]), filler.clone());
            }
            tx.delete_range(StoreName::Journal, Range::prefix(vec!["probe".into()]));
            Ok(())
        };
        self.transact(&[StoreName::Journal], Mode::ReadWrite, probe).await
    }

    async fn refill_reserve(&self) -> Result<()> {
        let Reserve { short_for, has_existed, .. } = &self.reserve;
        let refill = self.transact(&[StoreName::Journal], Mode::ReadWrite, async |tx| {
            let stored = tx.get_keys(StoreName::Journal, &blocks(), None).await?;
            has_existed.set(has_existed.get() || !stored.is_empty());
            let keys = (0..BLOCKS).map(|number| Key::list(["reserve".into(), number.into()]));
            let mut filler = None;
            for key in keys.filter(|key| !stored.contains(key)) {
                tx.put(StoreName::Journal, key, filler.get_or_insert_with(|| noise(BLOCK_BYTES)).clone());
            }
            Ok(())
        });
        let refilled = refill.await;
        has_existed.set(has_existed.get() || refilled.is_ok());
        short_for.set(refilled.is_err().then(|| short_for.get().unwrap_or(0)));
        refilled
    }

    /// Deletes a block if there are more than `kept`, and returns whether it did.
    async fn release_block(&self, kept: u32) -> bool {
        let release = || {
            self.transact(&[StoreName::Journal], Mode::Relaxed, async |tx| {
                let stored = tx.get_keys(StoreName::Journal, &blocks(), None).await?;
                let block = (0..).zip(stored).find(|(index, _)| *index == kept);
                Ok(block.map(|(_, key)| tx.delete(StoreName::Journal, key)).is_some())
            })
        };
        match release().await {
            Ok(is_released) => is_released,
            // Firefox lets only the first writer after a quota error delete without room. That may have been another.
            Err(_) => release().await.unwrap_or(false),
        }
    }

    async fn compact(&self) -> bool {
        let done = self.reserve.compactions.get();
        self.reserve.compactions.set(done.saturating_add(1));
        done < COMPACTIONS && self.host.store.compact().await
    }
}
