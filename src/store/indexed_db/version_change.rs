//! Makes room for IndexedDB's own change of the version, which Firefox refuses if the quota is full.
//!
//! The room comes from the reserve, which is all that the object store `journal` holds.

use std::rc::Rc;

use super::super::{Change, Mode, Range, Session, StoreName};
use super::IndexedDbOptions;
use super::connection::Connection;
use super::open::open_as_it_is;
use super::session::IndexedDbSession;
use crate::base::error::{ErrorCode, Result};

/// The most blocks to release. A tab of the older build may be putting them back.
const RELEASES: u32 = 3;

/// Opens a database at this build's version. If that is refused for good, the older build can still open it.
pub(super) async fn connect(name: &str, options: &IndexedDbOptions) -> Result<Rc<Connection>> {
    for _ in 0..RELEASES {
        match Connection::open(name, options, false).await {
            Err(error) if error.code() == ErrorCode::QuotaExceeded => {
                // The caller is to see why the open has failed.
                if !release_block(name).await.unwrap_or(false) {
                    return Err(error);
                }
            }
            result => return result,
        }
    }
    Connection::open(name, options, false).await
}

/// Returns whether there was a block to spare. The last one is for finishing messages.
async fn release_block(name: &str) -> Result<bool> {
    let connection = Connection::new(open_as_it_is(name).await?, &IndexedDbOptions::default());
    let release = async || {
        let session = IndexedDbSession::begin(Rc::clone(&connection), &[StoreName::Journal], Mode::Relaxed)?;
        let blocks = session.get_keys(StoreName::Journal.into(), &Range::all(), None).await?;
        let Some(spare) = blocks.into_iter().nth(1) else { return Ok(false) };
        session.write(Change::Delete(StoreName::Journal, spare))?;
        session.finish().await.map(|()| true)
    };
    let released = match release().await {
        // Firefox lets only the first writer after a quota error delete without room.
        Err(_) => release().await,
        released => released,
    };
    connection.close();
    released
}
