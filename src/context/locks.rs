//! TODO

use std::any::Any;
use std::fmt;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

/// A lock that is held. Dropping it lets go.
pub type Guard = Box<dyn Any>;

/// The [`Guard`] given when the locks refuse or don't answer. It excludes nobody: a group gets a lease instead, and a role does without.
pub(crate) struct NoLock;

/// Whom a context shares its database with.
#[derive(Clone, Default)]
pub enum Sharing {
    /// Nobody, or only the commit keeps others out.
    #[default]
    Alone,
    /// Other contexts, which see the same locks.
    Locks(Rc<dyn Locks>),
    /// Other contexts, and there are no such locks: leases in the database take their place.
    Leases,
}

/// Locks over all contexts of an origin. Whoever dies lets go.
pub trait Locks {
    /// Takes the lock; `None` when somebody has it.
    fn try_lock(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>>;
    /// Waits for the lock. Dropping the future gives up.
    fn lock(&self, name: &str) -> LocalBoxFuture<'static, Guard>;
    /// Takes the lock away from whoever has it. `None`: that can't be done.
    fn steal(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>>;
    /// The names of those that are held, and by which context.
    fn held(&self) -> LocalBoxFuture<'static, Vec<(String, String)>>;
    /// Calls `lost` with the name of a lock that was taken away from this context.
    fn on_lost(&self, lost: Rc<dyn Fn(&str)>);
}

impl fmt::Debug for Sharing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Alone => "Alone",
            Self::Locks(_) => "Locks",
            Self::Leases => "Leases",
        })
    }
}
