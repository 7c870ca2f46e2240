//! What several clients in a test share, as tabs do: databases, their locks and their notifications.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::{Rc, Weak};

use super::locks::LockTable;
use super::{notify, spawn};
use crate::broker::Broker;
use crate::client::builder::ClientBuilder;
use crate::client::signals::Signals;
use crate::context::host::Host;
use crate::context::locks::Sharing;
use crate::model::Notification;
use crate::store::MemoryStore;
#[cfg(feature = "engine")]
use crate::store::{FaultStore, Faults};

/// Stands in for a browser's storage. It exists only outside a browser. Clients that open the same name
/// [in it](ClientBuilder::storage) behave as tabs do: they share messages and locks, and learn of each other's commits. To
/// test a reload, close one client and open another.
#[derive(Clone, Default)]
pub struct MemoryStorage(Rc<RefCell<BTreeMap<Rc<str>, Rc<Database>>>>);

#[derive(Default)]
struct Database {
    store: MemoryStore,
    #[cfg(feature = "engine")]
    faults: std::cell::OnceCell<Faults>,
    locks: Rc<LockTable>,
    tabs: RefCell<Vec<Weak<Tab>>>,
}

/// One client of a database. It is `None` while it opens.
#[derive(Default)]
pub(super) struct Tab(RefCell<Option<(Weak<Broker>, Rc<Signals>)>>);

impl MemoryStorage {
    /// A storage without databases.
    pub fn new() -> Self {
        Self::default()
    }

    /// Connects a host to the database of its name. The host keeps the tab alive.
    pub(super) fn connect(&self, host: &mut Host) -> Rc<Tab> {
        let database = self.database(&host.name);
        let tab = Rc::<Tab>::default();
        database.tabs.borrow_mut().push(Rc::downgrade(&tab));
        host.store = Rc::new(database.store.clone());
        #[cfg(feature = "engine")]
        if let Some(faults) = database.faults.get() {
            host.store = Rc::new(FaultStore::new(Rc::clone(&host.store), faults.clone()));
        }
        host.sharing = Sharing::Locks(Rc::new(database.locks.join()));
        let sender = Rc::clone(&tab);
        host.wake = Rc::new(move |notification| database.broadcast(&sender, notification));
        tab
    }

    fn database(&self, name: &str) -> Rc<Database> {
        Rc::clone(self.0.borrow_mut().entry(name.into()).or_default())
    }
}

/// For the tests of this crate.
#[cfg(feature = "engine")]
impl MemoryStorage {
    /// The records of a database.
    pub fn store(&self, name: &str) -> MemoryStore {
        self.database(name).store.clone()
    }

    /// The faults and counts of the clients that open a database after this call.
    pub fn faults(&self, name: &str) -> Faults {
        self.database(name).faults.get_or_init(Faults::new).clone()
    }
}

impl Database {
    fn broadcast(&self, sender: &Rc<Tab>, notification: &Notification) {
        for tab in self.tabs.borrow().iter().filter_map(Weak::upgrade).filter(|tab| !Rc::ptr_eq(tab, sender)) {
            let notification = notification.clone();
            // In a separate task, because the sender may be inside a commit.
            spawn(Box::pin(async move { tab.hear(&notification) }));
        }
    }
}

impl Tab {
    pub(super) fn attach(&self, broker: &Rc<Broker>, signals: &Rc<Signals>) {
        self.0.replace(Some((Rc::downgrade(broker), Rc::clone(signals))));
    }

    fn hear(&self, notification: &Notification) {
        let Some((broker, signals)) = self.0.borrow().clone() else { return };
        let Some(broker) = broker.upgrade().filter(|broker| !broker.is_closed()) else { return };
        broker.on_notification(notification);
        notify(&signals, notification);
    }
}

impl ClientBuilder {
    /// Keeps everything in `storage`, which other clients can open too. It exists only outside a browser.
    pub fn storage(mut self, storage: &MemoryStorage) -> Self {
        self.settings.storage = Some(storage.clone());
        self.in_memory()
    }
}

impl fmt::Debug for MemoryStorage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MemoryStorage").field(&self.0.borrow().keys()).finish()
    }
}
