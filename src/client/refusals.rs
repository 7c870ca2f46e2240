//! Which of an application's errors are refusals. `?` converts an error with no client at hand, so a worker makes its
//! client's rules the thread's current ones while it polls a handler.

use std::any::Any;
use std::cell::RefCell;
use std::rc::Rc;

type Rule = Rc<dyn Fn(&dyn Any) -> bool>;

thread_local! {
    static CURRENT: RefCell<Refusals> = RefCell::default();
}

/// The rules of [`ClientBuilder::give_up_if`](super::ClientBuilder::give_up_if).
#[derive(Clone, Default)]
pub(super) struct Refusals(Rc<Vec<Rule>>);

impl Refusals {
    pub(super) fn add<E: 'static>(&mut self, is_refusal: impl Fn(&E) -> bool + 'static) {
        Rc::make_mut(&mut self.0).push(Rc::new(move |error| error.downcast_ref().is_some_and(&is_refusal)));
    }

    /// Applies these rules to the errors that `poll` converts.
    pub(super) fn during<T>(&self, poll: impl FnOnce() -> T) -> T {
        let outer = CURRENT.replace(self.clone());
        let output = poll();
        CURRENT.set(outer);
        output
    }
}

/// Whether the current rules call this error a refusal.
pub(super) fn is_refusal(error: &dyn Any) -> bool {
    CURRENT.with_borrow(Refusals::clone).0.iter().any(|rule| rule(error))
}
