//! Web Locks for the clients of one `MemoryStorage`.

use std::cell::{Cell, RefCell};
use std::future::ready;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use super::spawn;
use crate::base::Notifier;
use crate::context::locks::{Guard, Locks};

/// The requests for all locks, in order. The first one for a name holds that lock.
#[derive(Default)]
pub(super) struct LockTable {
    requests: RefCell<Vec<Rc<Request>>>,
    released: Notifier,
    clients: Cell<u64>,
}

struct Request {
    name: String,
    owner: Rc<Owner>,
}

struct Owner {
    number: u64,
    on_lost: RefCell<Option<OnLost>>,
}

type OnLost = Rc<dyn Fn(&str)>;

/// The locks as one client sees them.
pub(super) struct ClientLocks {
    table: Rc<LockTable>,
    owner: Rc<Owner>,
}

/// Dropping it withdraws the request, or releases the lock.
struct Ticket {
    table: Rc<LockTable>,
    request: Rc<Request>,
}

impl LockTable {
    pub(super) fn join(self: &Rc<Self>) -> ClientLocks {
        self.clients.update(|count| count + 1);
        let owner = Rc::new(Owner { number: self.clients.get(), on_lost: RefCell::default() });
        ClientLocks { table: Rc::clone(self), owner }
    }

    fn holder(&self, name: &str) -> Option<Rc<Request>> {
        self.requests.borrow().iter().find(|request| request.name == name).cloned()
    }

    fn is_granted(&self, request: &Rc<Request>) -> bool {
        self.holder(&request.name).is_some_and(|holder| Rc::ptr_eq(&holder, request))
    }

    fn remove(&self, request: &Rc<Request>) {
        self.requests.borrow_mut().retain(|other| !Rc::ptr_eq(other, request));
    }
}

impl ClientLocks {
    fn request(&self, name: &str) -> Ticket {
        let request = Rc::new(Request { name: name.into(), owner: Rc::clone(&self.owner) });
        self.table.requests.borrow_mut().push(Rc::clone(&request));
        Ticket { table: Rc::clone(&self.table), request }
    }
}

impl Locks for ClientLocks {
    fn try_lock(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>> {
        let guard = self.table.holder(name).is_none().then(|| self.request(name).into_guard());
        ready(guard).boxed_local()
    }

    fn lock(&self, name: &str) -> LocalBoxFuture<'static, Guard> {
        let ticket = self.request(name);
        Box::pin(async move {
            while !ticket.table.is_granted(&ticket.request) {
                // The ticket keeps the notifier alive, so the result is never an error.
                let _ = ticket.table.released.listen().await;
            }
            ticket.into_guard()
        })
    }

    fn steal(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>> {
        if let Some(former) = self.table.holder(name) {
            self.table.remove(&former);
            spawn(Box::pin(async move {
                let on_lost = former.owner.on_lost.borrow().clone();
                if let Some(on_lost) = on_lost {
                    on_lost(&former.name);
                }
            }));
        }
        let ticket = self.request(name);
        // From the last place to the first.
        self.table.requests.borrow_mut().rotate_right(1);
        ready(Some(ticket.into_guard())).boxed_local()
    }

    fn held(&self) -> LocalBoxFuture<'static, Vec<(String, String)>> {
        let requests = self.table.requests.borrow();
        let held = requests.iter().filter(|request| self.table.is_granted(request));
        ready(held.map(|request| (request.name.clone(), request.owner.number.to_string())).collect()).boxed_local()
    }

    fn on_lost(&self, lost: OnLost) {
        self.owner.on_lost.replace(Some(lost));
    }
}

impl Ticket {
    fn into_guard(self) -> Guard {
        Box::new(self)
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.table.remove(&self.request);
        self.table.released.notify();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::testing::block_on;

    #[test]
    fn a_lock_goes_to_a_thief_first_and_then_to_the_next_that_still_waits() {
        let table = Rc::<LockTable>::default();
        let [first, second] = [table.join(), table.join()];
        let lost = Rc::new(RefCell::new(Vec::new()));
        let log = Rc::clone(&lost);
        first.on_lost(Rc::new(move |name| log.borrow_mut().push(name.to_owned())));
        let former = block_on(first.lock("a"));
        assert!(block_on(second.try_lock("a")).is_none());
        let withdrawn = first.lock("a");
        let mut waiting = first.lock("a");

        let stolen = block_on(second.steal("a"));
        drop((former, withdrawn));
        assert_eq!(lost.take(), ["a"]);
        assert_eq!(block_on(first.held()), [("a".to_owned(), "2".to_owned())]);
        assert!((&mut waiting).now_or_never().is_none());
        drop(stolen);
        assert!(waiting.now_or_never().is_some());
    }
}
