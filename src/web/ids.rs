//! Random bytes from `crypto.getRandomValues`, which every context has, on plain http too.

use std::cell::RefCell;

use js_sys::Uint8Array;
use wasm_bindgen::prelude::*;

use crate::base::{Error, ErrorCode, Ids, Result};

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_namespace = crypto, js_name = getRandomValues, catch)]
    fn get_random_values(bytes: &Uint8Array) -> std::result::Result<JsValue, JsValue>;
}

/// How many bytes are fetched at once.
const POOL: usize = 16_384;

/// A pool of random bytes, refilled in large pieces.
#[derive(Debug)]
pub(crate) struct WebIds {
    pool: RefCell<Vec<u8>>,
}

impl WebIds {
    /// # Errors
    /// `NotSupported`: the context has no source of random bytes.
    pub(crate) fn new() -> Result<Self> {
        let missing = || {
            Error::new(
                ErrorCode::NotSupported,
                "This context has no crypto.getRandomValues, so no unique ids can be made.",
            )
        };
        Ok(Self { pool: RefCell::new(random(POOL).ok_or_else(missing)?) })
    }
}

impl Ids for WebIds {
    fn fill(&self, bytes: &mut [u8]) {
        let mut pool = self.pool.borrow_mut();
        if pool.len() < bytes.len() {
            // The same call succeeded in `new`, so it is not expected to fail.
            *pool = random(POOL.max(bytes.len())).unwrap_or_default();
        }
        let rest = pool.len().saturating_sub(bytes.len());
        if let Some(random) = pool.get(rest..).filter(|random| random.len() == bytes.len()) {
            bytes.copy_from_slice(random);
        }
        pool.truncate(rest);
    }
}

fn random(length: usize) -> Option<Vec<u8>> {
    let bytes = Uint8Array::new_with_length(u32::try_from(length).ok()?);
    get_random_values(&bytes).ok()?;
    Some(bytes.to_vec())
}
