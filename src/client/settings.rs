//! The options that a platform opens a broker with.

use std::rc::Rc;

use crate::base::{Clock, Timer};
use crate::model::DelayedSettings;
use crate::runtime::ports::CustomStore;
use crate::store::Durability;

#[derive(Clone, Default)]
pub(super) struct Settings {
    pub(super) name: String,
    pub(super) is_in_memory: bool,
    #[cfg(not(target_arch = "wasm32"))]
    pub(super) storage: Option<super::platform::MemoryStorage>,
    pub(super) durability: Durability,
    pub(super) lock_timeout: f64,
    pub(super) delayed: DelayedSettings,
    pub(super) delayed_store: Option<CustomStore>,
    /// `None`: real time.
    pub(super) clock: Option<(Rc<dyn Clock>, Rc<dyn Timer>)>,
}
