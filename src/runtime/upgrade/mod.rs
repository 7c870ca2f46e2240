//! Runs the [upgrade](crate::rules::upgrade) of an older format. It is one storage transaction that also records the
//! new format, so an upgrade that is cut short has changed nothing.
//!
//! Only an open broker can free space, and older builds are already locked out. So the broker opens although the upgrade
//! is refused, works on a [`StandIn`], and tries again after later commits.

mod stand_in;

use std::cell::Cell;
use std::rc::Rc;

use self::stand_in::StandIn;
use crate::base::{ErrorCode, Result, Value};
use crate::context::host::Host;
use crate::rules::upgrade;
use crate::runtime::core::Core;
use crate::store::{Change, Key, Mode, StoreName, Tx};

/// What a lookup takes beside its key.
const RECORD_BYTES: usize = 48;
/// LevelDB stores each key twice, and both again in its undo log.
const AMPLIFICATION: usize = 4;

/// What this context knows about the upgrade.
pub(super) struct Upgrade {
    /// `None` if the database has lacked nothing.
    stand_in: Option<Rc<StandIn>>,
    /// The commits since the broker was opened without it.
    commits: Cell<u32>,
}

impl Upgrade {
    /// Puts a stand-in before the store of `host`, if the database with this birth record lacks lookups.
    pub(super) fn around(mut host: Host, birth: &Value) -> (Host, Self) {
        let missing = upgrade::missing(birth);
        let stand_in = (!missing.is_empty()).then(|| Rc::new(StandIn::new(Rc::clone(&host.store), missing)));
        if let Some(stand_in) = &stand_in {
            host.store = Rc::<StandIn>::clone(stand_in);
        }
        (host, Self { stand_in, commits: Cell::new(0) })
    }

    fn waiting(&self) -> Option<&StandIn> {
        self.stand_in.as_deref().filter(|stand_in| stand_in.is_needed())
    }
}

impl Core {
    /// Upgrades the records if they need it. It is no error if the storage refuses that.
    pub(super) async fn upgrade_records(&self) -> Result<()> {
        let Some(stand_in) = self.upgrade.waiting() else { return Ok(()) };
        match self.write_lookups(stand_in).await {
            // Browsers do not always name a full disk as such.
            Err(error) if matches!(error.code(), ErrorCode::QuotaExceeded | ErrorCode::StorageUnavailable) => Ok(()),
            result => result,
        }
    }

    /// Tries a refused upgrade again after a commit, less often the longer that fails.
    pub(super) async fn keep_upgrading(&self) {
        if self.upgrade.waiting().is_none() || self.reserve.is_short() {
            return;
        }
        let commits = self.upgrade.commits.get().saturating_add(1);
        self.upgrade.commits.set(commits);
        if commits.is_power_of_two() {
            // The stand-in goes on, and the next call reports any trouble with the storage.
            _ = self.upgrade_records().await;
        }
    }

    async fn write_lookups(&self, stand_in: &StandIn) -> Result<()> {
        // Chromium's LevelDB writes a transaction before it checks the quota. A refused upgrade would take several times
        // its size until the next compaction, and the reserve could not make up for that.
        if self.host.store.has_quota() {
            let bytes = self.transact_on(&*stand_in.stored, &StoreName::ALL, Mode::ReadOnly, measure).await?;
            self.require_room(bytes.saturating_mul(AMPLIFICATION)).await?;
        }
        self.transact_on(&*stand_in.stored, &StoreName::ALL, Mode::ReadWrite, add_lookups).await?;
        stand_in.retire();
        Ok(())
    }
}

/// The writes of the upgrade. There are none if another context has been first.
async fn changes(tx: &Tx) -> Result<Vec<Change>> {
    let key = Key::from("birth");
    let Some(birth) = tx.get(StoreName::Meta, &key).await? else { return Ok(Vec::new()) };
    let missing = upgrade::missing(&birth);
    let mut changes = Vec::new();
    if !missing.is_empty() {
        changes.push(Change::Put(StoreName::Meta, key, upgrade::upgraded(&birth)));
    }
    for lookups in missing {
        changes.append(&mut tx.read(async |stored| lookups.derive(stored).await).await?);
    }
    Ok(changes)
}

async fn add_lookups(tx: &Tx) -> Result<()> {
    for change in changes(tx).await? {
        tx.apply(change);
    }
    Ok(())
}

/// Roughly the bytes that the upgrade adds.
async fn measure(tx: &Tx) -> Result<usize> {
    let bytes = |change: &Change| match change {
        Change::Put(_, key, _) => RECORD_BYTES + key_bytes(key),
        _ => 0,
    };
    Ok(changes(tx).await?.iter().map(bytes).fold(0, usize::saturating_add))
}

fn key_bytes(key: &Key) -> usize {
    match key {
        Key::Number(_) => size_of::<f64>(),
        Key::Text(text) => text.len() * size_of::<u16>(),
        Key::List(parts) => parts.iter().map(key_bytes).sum(),
    }
}
