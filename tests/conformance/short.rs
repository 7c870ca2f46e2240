//! The part of the suite whose results can differ between browsers and between kinds of worker: the store, and the verbs
//! that depend on how IndexedDB commits, aborts and copies values. `mod.rs` is the whole suite.

// A failing test panics, as in `mod.rs`.
#![allow(clippy::as_conversions, clippy::cast_possible_truncation, clippy::cast_precision_loss, clippy::cast_sign_loss)]
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::panic, clippy::string_slice, clippy::unwrap_used)]

#[macro_use]
#[allow(unused_macros, reason = "the whole suite uses the rest")]
mod mount;
#[allow(dead_code, unused_imports, reason = "the whole suite uses the rest")]
mod support;

#[cfg(target_arch = "wasm32")]
mod boundary;
mod store;

mod delayed {
    mod delivery;
}

mod locking {
    mod tabs;
}

mod verbs {
    mod commit;
    mod restart;
}
