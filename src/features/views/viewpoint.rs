//! Which state a view shows: what is committed, or what a transaction would leave.

use std::rc::Rc;

use crate::base::Result;
use crate::runtime::core::Core;
use crate::runtime::transaction::Preview;
use crate::store::{Mode, StoreName, Tx};

/// Every read of a view goes through it, so a transaction's views see its own changes.
#[derive(Clone, Copy)]
pub(crate) struct Viewpoint<'a> {
    pub(crate) core: &'a Rc<Core>,
    pub(crate) preview: Option<&'a Preview<'a>>,
}

impl<'a> Viewpoint<'a> {
    pub(crate) fn committed(core: &'a Rc<Core>) -> Self {
        Self { core, preview: None }
    }

    /// Reads in one storage transaction.
    pub(crate) async fn read<T>(self, scope: &[StoreName], reader: impl AsyncFn(&Tx) -> Result<T>) -> Result<T> {
        let Some(preview) = self.preview else { return self.core.transact(scope, Mode::ReadOnly, reader).await };
        Box::pin(preview.read(async |mut replay| {
            replay.run().await?;
            Ok(reader(replay.driver.tx).await?)
        }))
        .await
    }
}
