//! Wakes the tasks that wait for an event.

use std::cell::RefCell;

use futures_channel::oneshot;

/// An event that any number of tasks can wait for. A notification reaches only the tasks that already listen, so a task
/// listens first and checks its condition afterwards.
#[derive(Debug, Default)]
pub(crate) struct Notifier(RefCell<Vec<oneshot::Sender<()>>>);

impl Notifier {
    /// Resolves at the next [`Notifier::notify`], or when the notifier is dropped.
    pub(crate) fn listen(&self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        let mut listeners = self.0.borrow_mut();
        // Not at every call: thousands of calls may listen at once.
        if listeners.len().is_power_of_two() {
            listeners.retain(|listener| !listener.is_canceled());
        }
        listeners.push(sender);
        receiver
    }

    pub(crate) fn notify(&self) {
        for listener in self.0.take() {
            _ = listener.send(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_listeners_do_not_accumulate() {
        let notifier = Notifier::default();
        let listener = notifier.listen();
        for _ in 0..100 {
            drop(notifier.listen());
        }
        assert!(notifier.0.borrow().len() <= 2, "{}", notifier.0.borrow().len());
        notifier.notify();
        assert_eq!(futures_util::FutureExt::now_or_never(listener), Some(Ok(())));
    }
}
