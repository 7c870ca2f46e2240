//! What the handlers and the callers have seen, and what must hold of it.

use std::collections::BTreeSet;

use crate::executor::TabId;
use crate::origin::{Kind, Violation};

/// Each message has its index here as its body.
#[derive(Default)]
pub(super) struct Ledger {
    pub(super) keys: Vec<String>,
    /// The message of each call of a handler.
    pub(super) calls: Vec<usize>,
    /// The calls whose transactions are not over, and those whose handlers have not returned.
    pub(super) open: Vec<(TabId, usize)>,
    pub(super) running: Vec<(TabId, usize)>,
    pub(super) committed: BTreeSet<usize>,
    /// A cancel has counted them.
    pub(super) cancelled: BTreeSet<usize>,
    /// Tabs that may have lost their locks.
    pub(super) outlaws: BTreeSet<TabId>,
    pub(super) violation: Option<Violation>,
}

impl Ledger {
    pub(super) fn report(&mut self, kind: Kind, text: String) {
        self.violation.get_or_insert(Violation { kind, text });
    }

    pub(super) fn begin(&mut self, tab: TabId, message: usize, max_readers: u32) {
        let is_lawful = |tab: &TabId| !self.outlaws.contains(tab);
        let is_of_key = |other: &usize| self.keys[*other] == self.keys[message];
        let problem = if self.running.iter().filter(|(own, _)| *own == tab).count() >= max_readers as usize {
            Some((Kind::TwoReaders, "beyond maxReaders"))
        } else if !is_lawful(&tab) {
            None
        } else if self.running.iter().any(|(other, running)| is_lawful(other) && is_of_key(running)) {
            Some((Kind::TwoReaders, "while a handler has its key"))
        } else if self.committed.contains(&message) {
            Some((Kind::Twice, "after its commit"))
        } else if self.cancelled.contains(&message) {
            Some((Kind::Revived, "after its cancel"))
        } else if self.calls.iter().any(|earlier| is_of_key(earlier) && *earlier > message) {
            Some((Kind::OutOfOrder, "after a later one of its key"))
        } else {
            None
        };
        if let Some((kind, text)) = problem {
            self.report(kind, format!("tab {tab} got message {message} {text}"));
        }
        self.calls.push(message);
        self.open.push((tab, message));
        self.running.push((tab, message));
    }

    pub(super) fn end(&mut self, tab: TabId, message: usize, is_committed: bool) {
        self.open.retain(|call| *call != (tab, message));
        if is_committed && !self.committed.insert(message) {
            self.report(Kind::Twice, format!("message {message} was committed twice"));
        }
    }

    /// Returns how many of the tab's calls had not ended.
    pub(super) fn crash(&mut self, tab: TabId) -> usize {
        self.running.retain(|(own, _)| *own != tab);
        self.open.extract_if(.., |(own, _)| *own == tab).count()
    }

    pub(super) fn attempts(&self, message: usize) -> usize {
        self.calls.iter().filter(|called| **called == message).count()
    }
}
