//! The calls that wait for a group. A release wakes only those that found that group held.

use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, select};

use super::GroupLocks;
use crate::base::Map;

type Groups = Map<Rc<str>, ()>;

/// The groups that one call found held.
#[derive(Debug, Default)]
pub(super) struct Contention {
    /// Groups that other contexts hold.
    pub(super) elsewhere: Vec<Rc<str>>,
    /// The groups that the call could not get, and the first of them.
    contended: Groups,
    first: Option<Rc<str>>,
    /// One of them may have been released since.
    is_outdated: bool,
}

/// A sleeping call, with the groups that it could not get.
pub(super) type Waiter = (Groups, oneshot::Sender<()>);

impl GroupLocks {
    pub(super) fn note_contended(&self, group: &Rc<str>, call: u64) {
        self.calls.borrow_mut().change(call, |contention| {
            contention.first.get_or_insert_with(|| Rc::clone(group));
            contention.contended.insert(Rc::clone(group), ());
        });
    }

    /// Resolves when a group that the call could not get may be free. The call keeps no groups meanwhile, except those
    /// of its transaction. If another context holds the first group, it queues for that lock, so that a rollback or a
    /// crash there wakes it too. `wakes`: the result of [`Self::wakes`] before the attempt.
    pub(crate) fn released(&self, call: u64, wakes: u64) -> LocalBoxFuture<'_, ()> {
        let Contention { elsewhere, contended, first, is_outdated } =
            self.calls.borrow_mut().remove(&call).unwrap_or_default();
        self.finish(call);
        let Some(first) = first else { return std::future::pending().boxed_local() };
        let (sender, receiver) = oneshot::channel();
        if !is_outdated && wakes == self.wakes() {
            let mut waiting = self.waiting.borrow_mut();
            waiting.retain(|(_, sender)| !sender.is_canceled());
            waiting.push((contended, sender));
        }
        if !elsewhere.contains(&first) {
            return receiver.map(drop).boxed_local();
        }
        select(receiver, async move { self.wait(&first, call).await }.boxed_local()).map(drop).boxed_local()
    }

    /// Makes every call that found a group held check again, even if it finds that only later in its attempt.
    pub(crate) fn wake(&self) {
        self.wakes.update(|wakes| wakes + 1);
        self.wake_where(&|_| true);
    }

    /// Counts the calls of [`Self::wake`].
    pub(crate) fn wakes(&self) -> u64 {
        self.wakes.get()
    }

    /// Wakes the calls that could not get one of these groups.
    pub(super) fn wake_for(&self, groups: &[Rc<str>]) {
        self.wake_where(&|contended| groups.iter().any(|group| contended.contains_key(group)));
    }

    fn wake_where(&self, matches: &dyn Fn(&Groups) -> bool) {
        for contention in self.calls.borrow_mut().values_mut() {
            contention.is_outdated |= matches(&contention.contended);
        }
        // Dropping a sender wakes its call.
        self.waiting.borrow_mut().retain(|(contended, _)| !matches(contended));
    }
}
