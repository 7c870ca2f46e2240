//! The services to which this context has a route. `remote` has the routes themselves.

use std::cell::RefCell;
use std::rc::Rc;

use crate::base::CollectVec;
use crate::model::Services;

/// The name of a route for every service that has none of its own.
pub(crate) const ANY: &str = "*";

#[derive(Default)]
pub(crate) struct Routes {
    pub(crate) names: RefCell<Vec<Rc<str>>>,
    /// The services for which another context has said that it has a route: see `runtime::unrouted`.
    pub(crate) elsewhere: RefCell<Vec<Rc<str>>>,
}

impl Routes {
    pub(crate) fn has(&self, name: &str) -> bool {
        self.names.borrow().iter().any(|own| **own == *name)
    }

    pub(crate) fn leads_to(&self, service: &str) -> bool {
        self.has(service) || self.has(ANY)
    }

    /// The services that a route covers. A named route takes precedence over [`ANY`].
    pub(crate) fn services(&self, name: &Rc<str>) -> Services {
        if **name != *ANY {
            return Services::One(Rc::clone(name));
        }
        Services::AllBut(self.names.borrow().iter().filter(|name| ***name != *ANY).cloned().collect_vec())
    }
}
