//! Exports the crate's audit to a page, because the npm package is built without it.
#![cfg(target_arch = "wasm32")]

use pocket_broker::engine::store::{IndexedDbOptions, IndexedDbStore};
use wasm_bindgen::prelude::*;

/// Lists the records of a database that contradict each other.
#[wasm_bindgen]
pub async fn audit(name: String) -> Result<Vec<String>, String> {
    let store = IndexedDbStore::open(&name, IndexedDbOptions::default()).await.map_err(|error| error.to_string())?;
    pocket_broker::engine::audit(&store).await.map_err(|error| error.to_string())
}
