//! Records whose bodies the broker can't store. Each enters its queue as a placeholder, and stays staged until its body can follow.

use js_sys::Date;

use super::lost::Doubt;
use super::pass::{Pass, Progress, Stop, is_about_body};
use super::record::{self, PLAIN, Record, Stored};
use crate::base::ids::text;
use crate::base::{Body, Error, ErrorCode, Result, Value};
use crate::model::record::optional;
use crate::model::relay::Receipt;
use crate::model::{MessageRef, Thrown};
use crate::outbox::verb::{Staged, Step};

/// The packing of a placeholder's body, which `pkg/src/broker/client/placeholders.ts` reads.
const PLACEHOLDER: u32 = 3;

impl Pass<'_> {
    /// Enqueues a record without its body, which `error` has refused. If even that fails, the record blocks its queue.
    pub(super) async fn add_placeholder(
        &mut self,
        record: &Record,
        staged: Option<Staged>,
        error: Error,
    ) -> Result<(), Stop> {
        if let Some(mut staged) = staged.filter(|staged| staged.step == Step::Enqueue) {
            let is_full = error.code() == ErrorCode::QuotaExceeded;
            let cause = if is_full { "storage has no room for a second copy" } else { "it can't be copied" };
            let code = error.code().name();
            let reason = format!("{code}: Its body is still staged, because {cause}. The relay keeps trying. {error}");
            let place = Value::object(vec![
                ("database", (*self.source.database).into()),
                ("store", (*self.source.store).into()),
                ("storeKey", record.key.into()),
                ("messageId", (*text(record.id)).into()),
                ("queue", (*record.queue).into()),
                ("key", optional(record.options.key.as_deref())),
                ("reason", (*reason).into()),
            ]);
            staged.record.message.body = Body { packing: PLACEHOLDER, ..Body::small(place) };
            staged.step = Step::Placeholder;
            let blocked = self.progress.blocked.len();
            match self.commit(vec![staged], None).await {
                Err(Stop::Failed(again)) if is_about_body(&again) => {}
                committed => committed?,
            }
            self.progress.blocked.truncate(blocked);
        }
        if self.progress.placeholders.iter().any(|(message, _)| message.id == record.id) {
            self.progress.found.push(Receipt { key: record.key, id: record.id });
            self.progress.refused.push((record.id, error));
        } else if !self.progress.checkpoint.receipts.iter().any(|receipt| receipt.id == record.id) {
            self.block(&record.queue, error);
        }
        Ok(())
    }

    /// Ends the pass: deletes the bodies that are not needed any more, and in a thorough pass offers the others.
    /// False: the pass has to start again.
    pub(super) async fn finish(&mut self, is_thorough: bool) -> bool {
        if self.progress.failure.is_none() {
            self.progress.doubt = Doubt::default();
            if let Err(stop) = self.settle_placeholders(is_thorough).await {
                self.recover(stop, false).await;
                return self.progress.failure.is_some();
            }
        }
        let Progress { refused, placeholders, .. } = self.progress;
        refused.retain(|(id, _)| placeholders.iter().any(|(message, _)| message.id == *id));
        true
    }

    async fn settle_placeholders(&mut self, is_thorough: bool) -> Result<(), Stop> {
        if is_thorough && !self.progress.placeholders.is_empty() {
            self.commit(Vec::new(), None).await?;
        }
        let (gone, wanted): (Vec<_>, Vec<_>) = self.progress.placeholders.iter().cloned().partition(|(_, gone)| *gone);
        // Those that are gone come first, because they free space.
        for (message, is_gone) in gone.into_iter().chain(wanted) {
            let found = self.progress.found.iter().rfind(|found| found.id == message.id).copied();
            let was_refused = self.progress.refused.iter().any(|(id, _)| *id == message.id);
            if (!is_gone && (was_refused || !is_thorough)) || (found.is_none() && !self.has_read_all(is_thorough)) {
                continue;
            }
            let watchdog = self.relay.watchdog();
            match found {
                // The delete comes before the commit, which needs room.
                Some(found) if is_gone => self.source.delete(&[found], &|_| false).await?,
                Some(found) => {
                    let value = self.source.get(&found.key.into()).await?;
                    drop(watchdog);
                    self.fill(found, &value).await?;
                    continue;
                }
                None => {}
            }
            drop(watchdog);
            self.give_up(&message).await?;
        }
        Ok(())
    }

    fn has_read_all(&self, is_thorough: bool) -> bool {
        is_thorough && !self.progress.is_cut
    }

    async fn fill(&mut self, found: Receipt, value: &Value) -> Result<(), Stop> {
        let record = match record::read(&found.key.into(), value) {
            Stored::Record(record) if record.id == found.id => *record,
            // A migration may have given it another key.
            _ => return Err(Stop::Outdated),
        };
        // It has its place in the queue, so it neither waits for others nor holds them up.
        let others = std::mem::take(&mut self.progress.blocked);
        let filled = self.offer(&[record], Some(Step::Fill)).await.1;
        let own = std::mem::replace(&mut self.progress.blocked, others).pop().map(|(_, error)| error);
        let refusal = match filled {
            Err(Stop::Failed(error)) if is_about_body(&error) => Some(error),
            filled => filled.map(|_| own)?,
        };
        self.progress.refused.extend(refusal.map(|error| (found.id, error)));
        self.delete_relayed().await
    }

    /// Tells the broker that no body will come. If the placeholder is still there, it fails.
    async fn give_up(&mut self, message: &MessageRef) -> Result<(), Stop> {
        let value = record::write(PLAIN, message.id, Date::now(), vec![("queue", (*message.queue).into())]);
        let Stored::Record(record) = record::read(&0.0.into(), &value) else { return Ok(()) };
        let text = "The body of this message was waiting in the staging store, and is no longer there.";
        let problem = Thrown::from(&Error::new(ErrorCode::StorageCorrupt, text));
        let staged = Staged { step: Step::Fill, ..record.for_engine(Body::none(), Some(problem), 0.0) };
        let blocked = self.progress.blocked.len();
        self.commit(vec![staged], None).await?;
        self.progress.blocked.truncate(blocked);
        self.delete_relayed().await
    }
}
