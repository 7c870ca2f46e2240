//! Log lines about mistakes that fail no call. Each kind is logged once.

use std::cell::{OnceCell, RefCell};

/// The most kinds that are logged. The codes of a peer's Errors could be any number of kinds.
const KINDS: usize = 100;

/// Takes a warning. It is called inside storage transactions, so it must not call the broker.
pub(crate) type Log = Box<dyn Fn(&str)>;

#[derive(Default)]
pub(crate) struct Warnings {
    pub(crate) log: OnceCell<Log>,
    logged: RefCell<Vec<String>>,
}

impl Warnings {
    /// Logs `text`, unless this kind was logged before. So a verb that runs again may repeat the call.
    pub(crate) fn once(&self, kind: &str, text: &str) {
        let Some(log) = self.log.get() else { return };
        let mut logged = self.logged.borrow_mut();
        if logged.len() < KINDS && !logged.iter().any(|known| known == kind) {
            logged.push(kind.into());
            drop(logged);
            log(text);
        }
    }
}
