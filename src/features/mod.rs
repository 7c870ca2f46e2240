//! Async features that the runtime never calls: views, previews, the transmitter, the custom store's tasks and the
//! audit. The broker starts them. They must not use `broker`, `web` or `wasm`.

pub(crate) mod previews;
pub(crate) mod transmitter;
pub(crate) mod views;
