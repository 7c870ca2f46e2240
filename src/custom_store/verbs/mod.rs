//! The database steps for a custom delayed message store. That store takes no part in the broker's storage transactions, so
//! each step is one commit before or after a call to it, and either may be lost. This folder must not await or call the store.

pub(crate) mod change;
pub(crate) mod claim;
pub(crate) mod dispatch;
pub(crate) mod stored;
