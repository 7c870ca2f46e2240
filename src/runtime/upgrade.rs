//! Runs the [upgrade](crate::rules::upgrade) of an older format. It is one storage transaction that also records the
//! new format, so an upgrade that is cut short starts over at the next open.

use crate::base::{Error, Result};
use crate::rules::upgrade;
use crate::runtime::core::Core;
use crate::runtime::driver::Driver;
use crate::store::{Mode, Range, StoreName, Tx};
use crate::work::{ChangeSet, Purpose, ReadSet, VerbResult};

impl Core {
    /// With a full quota it uses the reserve, because only an open broker can free space.
    pub(super) async fn upgrade_records(&self) -> Result<()> {
        loop {
            let upgrade = async |tx: &Tx| self.add_lookups(tx).await.map_err(Error::from);
            match self.transact(&StoreName::ALL, Mode::ReadWrite, upgrade).await {
                Err(error) if self.make_room_for_upgrade(&error).await => {}
                result => return result,
            }
        }
    }

    async fn add_lookups(&self, tx: &Tx) -> VerbResult<()> {
        let (mut reads, mut changes) = (ReadSet::default(), Box::<ChangeSet>::default());
        let mut driver = Driver::new(self, tx, &mut reads, &mut changes);
        let Some(format) = driver.run(Purpose::Commit, upgrade::begin).await? else { return Ok(()) };
        for store in upgrade::STORES {
            let mut range = Some(Range::all());
            while let Some(rest) = range {
                let last = driver.run(Purpose::Commit, |work| upgrade::page(work, format, store, &rest)).await?;
                driver.hand_over().await?;
                range = last.map(|last| rest.behind(last));
            }
        }
        Ok(())
    }
}
