//! The port for origin-wide locks. `web::locks` implements it with Web Locks.

use std::any::Any;
use std::fmt;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

/// A held lock. Dropping it releases the lock.
pub type Guard = Box<dyn Any>;

/// The [`Guard`] given when the lock manager refuses or does not answer. It excludes no other context: a group gets a
/// lease instead, and a role does without.
pub(crate) struct NoLock;

/// How a context shares its database with others.
#[derive(Clone, Default)]
pub enum Sharing {
    /// No locks: there is no other context, or only the commit's checks keep them apart.
    #[default]
    Alone,
    /// Other contexts see the same locks.
    Locks(Rc<dyn Locks>),
    /// There are other contexts but no shared locks. Leases in the database replace them.
    Leases,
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

/// Locks shared by all contexts of an origin. A context that ends releases its locks.
pub trait Locks {
    /// Takes the lock, or returns `None` if it is held.
    fn try_lock(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>>;
    /// Waits for the lock. Dropping the future withdraws the request.
    fn lock(&self, name: &str) -> LocalBoxFuture<'static, Guard>;
    /// Takes the lock from its holder. `None`: that is not possible.
    fn steal(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>>;
    /// The name of each held lock, and the id of the context that holds it.
    fn held(&self) -> LocalBoxFuture<'static, Vec<(String, String)>>;
    /// Calls `lost` with the name of each lock that is stolen from this context.
    fn on_lost(&self, lost: Rc<dyn Fn(&str)>);
}
