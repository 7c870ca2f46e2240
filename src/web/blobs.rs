//! Probes whether IndexedDB can store Blobs. WebKit under automation and old Safari can't; the package then stores bytes.

use web_sys::Blob;

use crate::base::{Error, ErrorCode, Value};
use crate::store::{Key, Mode, Store, StoreName, transact};

/// Writes a Blob in a storage transaction that is then rolled back.
pub(crate) async fn can_store(store: &dyn Store) -> bool {
    let Ok(blob) = Blob::new() else { return false };
    let tried: Result<(), Error> = transact(store, &[StoreName::Meta], Mode::ReadWrite, async |tx| {
        let key = Key::from("probe");
        tx.put(StoreName::Meta, key.clone(), Value(blob.into()));
        // This read completes only after the write has succeeded or failed.
        tx.get(StoreName::Meta, &key).await?;
        Err(Error::new(ErrorCode::Conflict, "Rolled back on purpose.").with("stored", true))
    })
    .await;
    tried.is_err_and(|error| error.code() == ErrorCode::Conflict)
}
