//! The passes over one source: delete the last batch, read the next, commit it. `outbox::verb` explains why that is
//! exactly once.

use std::collections::VecDeque;
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{Either, LocalBoxFuture, select};
use js_sys::Date;
use num_traits::ToPrimitive;
use uuid::Uuid;

use super::lost::{self, Doubt};
use super::record::{self, Record, Stored};
use super::relay::Relay;
use super::source::Source;
use crate::base::browser::is_webkit;
use crate::base::{Body, Error, ErrorCode, Instant, Result};
use crate::model::record::float;
use crate::model::relay::{Receipt, RelayCheckpoint};
use crate::model::{MessageRef, Thrown, message};
use crate::outbox::verb::{self as verb, Origin, Relayed, Staged, Step, commit_relay};
use crate::runtime::staged::Blocked;
use crate::store::read_failure;

/// Batches start small, because the size of the bodies is unknown until they are read.
const FIRST_BATCH: u32 = 16;
const MAX_BATCH: f64 = 2_048.0;
/// Each key is a lane to read and write. More of them in one commit would block the page, and keep other writers waiting.
const MAX_KEYS: usize = 96;
const BATCH_BYTES: f64 = 4_194_304.0;
/// A batch of so many bytes may be refused although the application's own writes still fit.
const LARGE: f64 = 1_048_576.0;
/// Milliseconds for which the application's writes wait for the copy of a large batch to begin.
const QUOTA_CHECK: f64 = 500.0;

/// An API's hook that validates, measures and encodes the bodies of records.
pub(crate) type Prepare = Box<dyn Fn(&[Record]) -> LocalBoxFuture<'static, Vec<Prepared>>>;

pub(crate) struct Prepared {
    /// An error keeps the body staged.
    pub(crate) body: Result<Body>,
    /// Why the message is invalid.
    pub(crate) problem: Option<Thrown>,
}

/// Why a pass can't go on.
pub(super) enum Stop {
    /// What it has read is no longer true, so it starts again.
    Outdated,
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// Whether one body may be why a batch was not stored: there is no room for it, or the browser can't copy it.
pub(super) fn is_about_body(error: &Error) -> bool {
    let is_of_codec = error.details().iter().any(|(name, _)| *name == "codec");
    let codes = [ErrorCode::QuotaExceeded, ErrorCode::MessageTooLarge, ErrorCode::NotCloneable];
    (codes.contains(&error.code()) || error.may_be_file()) && !is_of_codec
}

/// What a relay knows of a source, and how far its current pass has come.
#[derive(Default)]
pub(super) struct Progress {
    /// Its receipts are cleared once their records are deleted.
    pub(super) checkpoint: RelayCheckpoint,
    /// Whether the broker's record of the source has been read, and written if it was missing.
    is_remembered: bool,
    /// The messages that were enqueued without their bodies, each with whether it has been cancelled or replaced.
    pub(super) placeholders: Vec<(MessageRef, bool)>,
    /// Where passes have seen the records of those.
    pub(super) found: Vec<Receipt>,
    /// Why their bodies were last refused.
    pub(super) refused: Vec<(Uuid, Error)>,
    pub(super) doubt: Doubt,
    pub(super) has_seen_foreign: bool,
    pub(super) is_missing: bool,
    /// The records that were read and not yet relayed.
    page: VecDeque<Record>,
    /// The format of a record after them that this build does not know.
    too_new: Option<f64>,
    limit: u32,
    /// The last read has reached the end of the store.
    pub(super) is_read: bool,
    /// The pass has stopped before a record that is not its to take.
    pub(super) is_cut: bool,
    has_repeated: bool,
    pub(super) blocked: Blocked,
    pub(super) failure: Option<Error>,
}

impl Progress {
    /// When the next record was staged.
    pub(super) fn head(&self) -> Option<Instant> {
        self.page.front().map(|record| record.staged_at)
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_cut || self.failure.is_some()
    }

    /// Why something stays staged.
    pub(super) fn error(&self) -> Option<&Error> {
        let others = self.blocked.iter().map(|(_, error)| error).chain(self.refused.iter().map(|(_, error)| error));
        self.failure.iter().chain(others).next()
    }
}

pub(super) struct Pass<'a> {
    pub(super) relay: &'a Relay,
    pub(super) source: &'a Source,
    pub(super) progress: &'a mut Progress,
}

impl Pass<'_> {
    /// A thorough pass reads from the start, and offers the bodies again that did not fit.
    pub(super) fn begin(&mut self, is_thorough: bool) {
        let progress = &mut *self.progress;
        if is_thorough {
            progress.refused.clear();
        }
        let has_left_any = progress.is_over() || !progress.blocked.is_empty();
        (progress.failure, progress.has_repeated) = (None, false);
        (progress.is_read, progress.limit) = (false, FIRST_BATCH);
        if is_thorough || has_left_any {
            self.restart();
        }
    }

    fn restart(&mut self) {
        let progress = &mut *self.progress;
        progress.page.clear();
        progress.found.clear();
        progress.blocked.clear();
        (progress.is_read, progress.is_cut, progress.too_new) = (false, false, None);
        self.source.seek(f64::NEG_INFINITY);
    }

    /// Ends the pass with its failure, or has it start again. `was_connected`: before the step that has failed.
    pub(super) async fn recover(&mut self, stop: Stop, was_connected: bool) {
        let Stop::Failed(error) = stop else { return self.restart() };
        let core = &self.relay.broker.core;
        let is_lost = read_failure(&error).is_some();
        if self.relay.is_suspended.get()
            || (is_lost && lost::replace(core, self.source, &mut self.progress.doubt).await.is_ok_and(|any| any))
        {
            return self.restart();
        }
        // Another relay may have replaced the record, or an idle connection may have been lost.
        if (is_lost || (was_connected && !self.source.is_connected())) && !self.progress.has_repeated {
            self.progress.has_repeated = true;
            return self.restart();
        }
        self.progress.page.clear();
        self.progress.failure = Some(error);
    }

    /// Reads the next page.
    pub(super) async fn read(&mut self) {
        let was_connected = self.source.is_connected();
        if let Err(stop) = self.read_page().await {
            self.recover(stop, was_connected).await;
        }
    }

    async fn read_page(&mut self) -> Result<(), Stop> {
        if let Some(format) = self.progress.too_new {
            let text = "A newer build has staged a message. It stays staged, with the later ones: reload the page.";
            return Err(Error::new(ErrorCode::VersionTooNew, text).with("format", format).into());
        }
        if !self.progress.is_remembered {
            // If this fails, as on a full disk, the next pass tries again.
            self.progress.is_remembered = !matches!(self.commit(Vec::new(), None).await, Err(Stop::Failed(_)));
        }
        self.delete_relayed().await?;
        let progress = &mut *self.progress;
        let _watchdog = self.relay.watchdog();
        let values = self.source.read(progress.limit).await?;
        progress.is_missing = values.is_none();
        let values = values.unwrap_or_default();
        progress.is_read = values.len().to_u32() < Some(progress.limit);
        for (key, value) in &values {
            match record::read(key, value) {
                Stored::Record(record) => progress.page.push_back(*record),
                Stored::Foreign => progress.has_seen_foreign = true,
                Stored::TooNew(format) => {
                    (progress.too_new, progress.is_read) = (Some(format), false);
                    break;
                }
            }
        }
        if progress.page.is_empty() {
            progress.limit = 8 * FIRST_BATCH;
        }
        Ok(())
    }

    /// Relays the next records, as far as they were staged by `until` and have keys up to `last_key`.
    pub(super) async fn relay_batch(&mut self, until: Instant, last_key: f64) {
        let progress = &mut *self.progress;
        let mut batch = Vec::new();
        let mut keys = Vec::new();
        while let Some(next) = progress.page.front().filter(|next| next.staged_at <= until) {
            if next.key > last_key || self.relay.is_after_a_call(next.id) {
                progress.page.clear();
                progress.is_cut = true;
                break;
            }
            let own = next.options.key.iter().chain((next.step == Step::Send).then_some(&next.queue));
            for key in own.chain(next.options.after.iter().map(|awaited| &awaited.key)) {
                if !keys.contains(key) {
                    keys.push(Rc::clone(key));
                }
            }
            if keys.len() > MAX_KEYS && !batch.is_empty() {
                break;
            }
            if progress.placeholders.iter().any(|(message, _)| message.id == next.id) {
                progress.found.push(Receipt { key: next.key, id: next.id });
                progress.page.pop_front();
            } else {
                batch.extend(progress.page.pop_front());
            }
        }
        if let Err(stop) = self.relay(&batch, keys.len()).await {
            self.recover(stop, false).await;
        }
    }

    async fn relay(&mut self, batch: &[Record], keys: usize) -> Result<(), Stop> {
        let Some(first) = batch.first() else { return Ok(()) };
        let blocked = self.progress.blocked.len();
        let (staged, committed) = self.offer(batch, None).await;
        match committed {
            Ok(bytes) => {
                let count = |number: usize| float(message::count(number));
                let growth = (count(MAX_KEYS) / count(keys)).min(BATCH_BYTES / (bytes + 1.0)).min(8.0);
                self.progress.limit = (count(batch.len()) * growth).clamp(1.0, MAX_BATCH).to_u32().unwrap_or(1);
            }
            // Each record that is moved frees space for the next, and one that can't be moved holds up no other.
            Err(Stop::Failed(error)) if is_about_body(&error) && batch.len() > 1 => {
                self.progress.blocked.truncate(blocked);
                self.progress.page.clear();
                (self.progress.limit, self.progress.too_new) = (1, None);
                (self.progress.is_read, self.progress.is_cut) = (false, false);
                self.source.seek(first.key.next_down());
            }
            Err(Stop::Failed(error)) if is_about_body(&error) => self.add_placeholder(first, staged, error).await?,
            Err(stop) => return Err(stop),
        }
        self.delete_relayed().await
    }

    /// Commits the records that nothing holds up, and returns the bytes of their bodies. Also returns the last of them.
    pub(super) async fn offer(&mut self, batch: &[Record], step: Option<Step>) -> (Option<Staged>, Result<f64, Stop>) {
        let catalog = self.relay.broker.core.catalog();
        let mut all = Vec::new();
        let mut uncopied = None;
        for (record, (staged, refusal)) in batch.iter().zip(self.relay.prepare(batch).await) {
            let awaited = || record.options.after.iter().map(|awaited| &awaited.queue).chain([&record.queue]);
            let earlier = self.progress.blocked.iter().find(|(queue, _)| awaited().any(|own| own == queue));
            match earlier.map(|(_, error)| error.clone()).or(refusal.clone()) {
                Some(error) if earlier.is_some() || !is_about_body(&error) => self.block(&record.queue, error),
                _ => {
                    all.push(Staged { step: step.unwrap_or(staged.step), ..staged });
                    uncopied = uncopied.or(refusal);
                }
            }
        }
        let (last, bytes) = (all.last().cloned(), all.iter().map(|staged| staged.record.message.body.size).sum());
        if all.is_empty() || uncopied.is_some() {
            return (last, uncopied.map_or(Ok(0.0), |error| Err(error.into())));
        }
        // If Chromium or Firefox refuses a large write for the quota, small ones that commit at that moment fail too.
        let hold = if bytes >= LARGE && !is_webkit() { self.hold_writers().await } else { None };
        let commit = pin!(self.commit(all, Some(catalog)));
        let committed = match select(commit, hold.unwrap_or_else(|| Box::pin(async {}))).await {
            Either::Left((committed, _)) => committed,
            Either::Right(((), commit)) => commit.await,
        };
        (last, committed.map(|()| bytes))
    }

    /// Begins a read of the store, which holds back the application's transactions while the result is polled.
    async fn hold_writers(&self) -> Option<LocalBoxFuture<'static, ()>> {
        let _watchdog = self.relay.watchdog();
        let access = self.source.begin("readonly").await.ok()??;
        access.result(access.store.get_key(&0.into())).await.ok()?;
        Some(Box::pin(async move {
            let mut left = QUOTA_CHECK;
            let mut began = Date::now();
            while left > 0.0 && access.result(access.store.get_key(&0.into())).await.is_ok() {
                // Chromium's SQLite store answers no read while it makes room for the copy, so a long one counts less.
                left -= (Date::now() - began).clamp(0.01, 20.0);
                began = Date::now();
            }
        }))
    }

    pub(super) fn block(&mut self, queue: &Rc<str>, error: Error) {
        if !self.progress.blocked.iter().any(|(known, _)| known == queue) {
            self.progress.blocked.push((Rc::clone(queue), error));
        }
    }

    /// `delete_relayed` must come before the next commit. Without records, it only reads the broker's record of the source.
    pub(super) async fn commit(&mut self, records: Vec<Staged>, validated_by: verb::ValidatedBy) -> Result<(), Stop> {
        let revision = self.progress.checkpoint.revision;
        let origin = if self.source.relays.get().is_some() { Origin::Asked } else { Origin::Remembered };
        let source = Rc::clone(&self.source.name);
        let batch = verb::Relay { source, revision, records, polled_at: 0.0, validated_by, origin };
        let answer = commit_relay(&self.relay.broker, batch).await.map_err(|error| match error.code() {
            // Another context has changed the definitions.
            ErrorCode::Conflict => Stop::Outdated,
            _ => Stop::Failed(error),
        })?;
        self.progress.placeholders = answer.placeholders;
        for (queue, error) in answer.left {
            self.block(&queue, error);
        }
        let is_stale = matches!(answer.relayed, Relayed::Stale(_));
        let (Relayed::Stale(checkpoint) | Relayed::Committed(checkpoint)) = answer.relayed;
        // With the same revision, nothing was taken, and the records of the receipts are deleted already.
        if checkpoint.revision != revision {
            self.progress.checkpoint = checkpoint;
        }
        if is_stale { Err(Stop::Outdated) } else { Ok(()) }
    }

    pub(super) async fn delete_relayed(&mut self) -> Result<(), Stop> {
        let Progress { checkpoint, placeholders, .. } = self.progress;
        if !checkpoint.receipts.is_empty() {
            let _watchdog = self.relay.watchdog();
            let is_waiting = |id| placeholders.iter().any(|(message, _)| message.id == id);
            self.source.delete(&checkpoint.receipts, &is_waiting).await?;
            checkpoint.receipts.clear();
        }
        Ok(())
    }
}
