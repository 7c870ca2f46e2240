//! What an error's advice refers to. The engine serves JavaScript and Rust, so its texts name no call of either.

/// The call, option or unit with which the last sentence of an error is carried out. Each API ends that sentence in its
/// own words: see `wasm/error.rs` and `client/error.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Means {
    Open,
    Delete,
    Define,
    LimitQueue,
    SwitchQueueOn,
    MoveService,
    EmptyQueue,
    Retention,
    Cleanup,
    /// What ends a transaction.
    TransactionEnd,
    AtomicSends,
    Codec,
    /// Memory in place of a database that the browser refuses.
    #[cfg(target_arch = "wasm32")]
    Memory,
    /// What takes the place of a missing IndexedDB.
    #[cfg(target_arch = "wasm32")]
    Substitute,
    Duration,
    Instant,
}
