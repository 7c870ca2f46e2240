//! Staged records that the browser has lost. `store/indexed_db/lost.rs` describes the fault, and treats the broker's own
//! records alike.

use js_sys::Date;

use super::record::{self, PLAIN, Stored};
use super::source::{Access, Source};
use crate::base::{Error, Instant, Result, Value};
use crate::runtime::core::Core;
use crate::store::{Key, Mode, ReadFailure, StoreName, noise, read_failure, transact};

/// The body of the record that is staged in place of a lost one.
const NOTICE: &str = "The browser has lost the file that held a staged message, and with it the queue and the body. Stage the message again if it has not arrived.";

/// A doubtful record is given up after so many failures, each at least `PAUSE` milliseconds after the last.
const PATIENCE: u32 = 12;
const PAUSE: f64 = 4_000.0;

/// The key of a record whose failure may pass, how often it has failed, and when last.
#[derive(Default)]
pub(super) struct Doubt(Value, u32, Instant);

impl Doubt {
    /// Counts a failure, and returns whether the record is to be given up.
    fn fail(&mut self, key: &Value, now: Instant) -> bool {
        if self.0 != *key {
            *self = Self(key.clone(), 0, now);
        } else if (now - self.2).abs() >= PAUSE {
            *self = Self(key.clone(), self.1 + 1, now);
        }
        let is_over = self.1 >= PATIENCE;
        self.1 %= PATIENCE;
        is_over
    }
}

/// After a failed read: stages a notice in place of each lost record. Returns whether it has replaced any.
pub(super) async fn replace(core: &Core, source: &Source, doubt: &mut Doubt) -> Result<bool> {
    let keys = source.transact("readonly", async |access| access.result(access.store.get_all_keys()).await).await?;
    let mut has_staged = false;
    let mut has_foreign = false;
    let mut failed = Vec::new();
    // A failed read dooms its transaction, so each key gets its own.
    for key in keys.unwrap_or_default().items() {
        match source.get(&key).await {
            Ok(value) if value.is_undefined() => {}
            Ok(value) if matches!(record::read(&key, &value), Stored::Foreign) => has_foreign = true,
            Ok(_) => has_staged = true,
            Err(error) => failed.extend(read_failure(&error).map(|failure| (key, failure))),
        }
    }
    // Among foreign records only, an unreadable one is probably the application's too.
    if has_foreign && !has_staged {
        return Ok(false);
    }
    let mut has_replaced = false;
    for (key, failure) in failed {
        // The cause may have passed just before the probe.
        if failure == ReadFailure::Doubtful
            && (!doubt.fail(&key, Date::now()) || probe(core).await.is_err() || source.get(&key).await.is_ok())
        {
            break;
        }
        // The notice has an id, so it reaches the error queue exactly once.
        let fields = vec![("queue", "".into()), ("body", NOTICE.into()), ("isForeign", true.into())];
        let notice = record::write(PLAIN, core.host.ids.uuid(), record::staging_time(), fields);
        let replace = async |access: &Access| {
            // Another relay may have been first.
            if !access.result(access.store.get_key(&key.0)).await?.is_undefined() {
                access.store.add(&notice.0)?;
                access.store.delete(&key.0)?;
            }
            Ok(())
        };
        source.transact("readwrite", replace).await?;
        has_replaced = true;
    }
    Ok(has_replaced)
}

/// Writes and reads a value that gets a file of its own. If that fails too, the record is not to blame.
async fn probe(core: &Core) -> Result<()> {
    let key = Key::from("probe");
    for value in [Some(noise(1 << 20)), None] {
        let step = transact(&*core.host.store, &[StoreName::Meta], Mode::Relaxed, async |tx| {
            if let Some(value) = value.clone() {
                tx.put(StoreName::Meta, key.clone(), value);
            } else {
                tx.get(StoreName::Meta, &key).await?;
                tx.delete(StoreName::Meta, key.clone());
            }
            Ok::<_, Error>(())
        });
        step.await?;
    }
    Ok(())
}
