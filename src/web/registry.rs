//! One connection per database and context, however many brokers are open on it.
//!
//! A connection builds the [`Host`] from the browser adapters, and owns the notification channel and the page
//! listeners. It closes with its last broker, so nothing is listened to while no broker is open. A broker with
//! `storage: "memory"` gets a connection of its own, which is not registered.

mod channel;
mod loss;

use std::cell::{Cell, RefCell};
use std::ops::Deref;
use std::rc::{Rc, Weak};

use futures_channel::oneshot;
use js_sys::Function;
use litemap::LiteMap;
use wasm_bindgen::prelude::*;

use self::channel::open_channel;
use super::clock::WebClock;
use super::ids::WebIds;
use super::lifecycle::Lifecycle;
use super::locks::WebLocks;
use super::notification;
use super::page::Page;
use super::persistence;
use super::settings::{Callbacks, Given, Identities, Settings, Storage};
use super::timer::WebTimer;
use super::wake::Wake;
use crate::base::browser::spawn;
use crate::base::{CollectVec, Error, ErrorCode, RealTime, Result};
use crate::broker::Broker;
use crate::context::host::Host;
use crate::context::locks::Sharing;
use crate::store::{CloseReason, Durability, IndexedDbOptions, IndexedDbStore, MemoryStore, Store};

/// A connection and the brokers on it.
#[derive(Debug)]
pub(crate) struct Connection {
    name: String,
    durability: Durability,
    identities: Identities,
    host: Host,
    pub(super) root: Broker,
    members: RefCell<Vec<Weak<Member>>>,
    open: Cell<u32>,
    can_store_blobs: Cell<Option<bool>>,
    /// The package's validators, shared by the brokers on this connection. Rust never reads them.
    pub(crate) validators: js_sys::Map,
    /// `None` once the connection is closed, while the page is suspended, and for a memory store.
    wake: Rc<RefCell<Option<Wake>>>,
    lifecycle: RefCell<Option<Lifecycle>>,
}

/// One broker on a connection.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) broker: Broker,
    pub(crate) connection: Rc<Connection>,
    callbacks: Callbacks,
    is_closed: Cell<bool>,
}

enum Entry {
    /// One call is opening it. The others wait, and are sent its error if they would get the same one.
    Opening(Vec<oneshot::Sender<Error>>),
    Open(Rc<Connection>),
}

thread_local! {
    static CONNECTIONS: RefCell<LiteMap<String, Entry>> = const { RefCell::new(LiteMap::new()) };
}

fn with<T>(work: impl FnOnce(&mut LiteMap<String, Entry>) -> T) -> T {
    CONNECTIONS.with_borrow_mut(work)
}

/// Opens a broker on the connection with this name, first opening the connection if there is none.
pub(crate) async fn join(name: &str, settings: &Settings, given: Given, callbacks: Callbacks) -> Result<Rc<Member>> {
    if settings.storage == Storage::Memory {
        let connection = Rc::new(Connection::open(name, settings, given, &Page::default()).await?);
        return Ok(connection.join(settings, callbacks));
    }
    loop {
        let waiting = with(|connections| match connections.get_mut(name) {
            Some(Entry::Open(connection)) => Some(Ok(Rc::clone(connection))),
            Some(Entry::Opening(waiting)) => {
                let (sender, receiver) = oneshot::channel();
                waiting.push(sender);
                Some(Err(receiver))
            }
            None => {
                connections.insert(name.to_owned(), Entry::Opening(Vec::new()));
                None
            }
        });
        match waiting {
            Some(Ok(connection)) => {
                connection.check_same(settings, &given)?;
                return Ok(connection.join(settings, callbacks));
            }
            Some(Err(receiver)) => {
                if let Ok(error) = receiver.await {
                    return Err(error);
                }
            }
            None => {
                // Listen first, because the page may be suspended while the connection opens.
                let page = Rc::new(Page::default());
                let lifecycle = page.listen();
                let connection = Connection::open(name, settings, given, &page).await.map(Rc::new);
                if let Ok(connection) = &connection {
                    connection.follow(&page, lifecycle);
                    persistence::ask_silently();
                }
                let opened = connection.as_ref().ok().map(|connection| Entry::Open(Rc::clone(connection)));
                let before = with(|connections| match opened {
                    Some(entry) => connections.insert(name.to_owned(), entry),
                    None => connections.remove(name),
                });
                // Share these errors, or each waiter would sit through the same timeout. After any other outcome they retry.
                if let (Some(Entry::Opening(waiting)), Err(error)) = (before, &connection)
                    && matches!(error.code(), ErrorCode::UpgradeBlocked | ErrorCode::StorageUnavailable)
                {
                    for waiter in waiting {
                        _ = waiter.send(error.clone());
                    }
                }
                return Ok(connection?.join(settings, callbacks));
            }
        }
    }
}

fn open_connection(name: &str) -> Option<Rc<Connection>> {
    with(|connections| match connections.get(name) {
        Some(Entry::Open(connection)) => Some(Rc::clone(connection)),
        _ => None,
    })
}

/// Closes every broker that this context has open on a database.
pub(crate) fn close_all(name: &str, reason: &str) {
    if let Some(connection) = open_connection(name) {
        connection.close_from_outside(reason);
    }
}

/// Closes this context's brokers on a database that is to be deleted. Returns its sources, if any was open.
pub(crate) fn close_for_deletion(name: &str) -> Option<Vec<Rc<str>>> {
    let connection = open_connection(name)?;
    let sources = connection.root.core.sources.names().clone();
    connection.close_from_outside(reason_name(CloseReason::Deleted));
    Some(sources)
}

impl Connection {
    async fn open(name: &str, settings: &Settings, given: Given, page: &Page) -> Result<Self> {
        let store: Rc<dyn Store> = if settings.storage == Storage::Memory {
            Rc::new(MemoryStore::new())
        } else {
            let (durability, database) = (settings.durability, name.to_owned());
            let on_close = Rc::new(move |reason| close_all(&database, reason_name(reason)));
            let database = name.to_owned();
            let on_lost = Rc::new(move || spawn(loss::check(database.clone())));
            let options = IndexedDbOptions { durability, on_close: Some(on_close), on_lost: Some(on_lost) };
            Rc::new(IndexedDbStore::open(name, options).await?)
        };
        let is_shared = settings.storage != Storage::Memory;
        let database = name.to_owned();
        let wake = Rc::new(RefCell::new(if is_shared { Some(open_channel(name)) } else { None }));
        let (notified, clock) = (Rc::clone(&wake), Rc::clone(&given.clock));
        let (delayed_store, backend) = given.store.unzip();
        let host = Host {
            name: name.into(),
            store,
            clock: given.clock,
            timer: given.timer,
            ids: Rc::new(WebIds::new()?),
            sharing: match WebLocks::new(name) {
                _ if !is_shared => Sharing::Alone,
                Some(locks) => Sharing::Locks(Rc::new(locks)),
                None => Sharing::Leases,
            },
            pulse: RealTime { clock: Rc::new(WebClock { now: None }), timer: Rc::new(WebTimer { clock: None }) },
            delayed: settings.delayed.clone(),
            delayed_store,
            is_hidden: Rc::new(super::lifecycle::is_hidden),
            spawn: Rc::new(wasm_bindgen_futures::spawn_local),
            wake: Rc::new(move |notification| {
                match &*notified.borrow() {
                    Some(wake) => wake.notify(notification, clock.now()),
                    // A commit finished during suspension. Publish it on a temporary channel, so that none stays open.
                    None if is_shared => {
                        Wake::new(&database, notification::to_js, drop).notify(notification, clock.now())
                    }
                    None => {}
                }
            }),
        };
        let open = async || Broker::open_with(host.clone(), given.codec.clone(), backend.map(|new| new())).await;
        let root = match page.open_on(&host.store, open).await {
            Ok(root) => root,
            Err(error) => {
                host.store.close();
                return Err(error);
            }
        };
        let database = name.to_owned();
        root.on_lost(Rc::new(move |was_deleted| {
            close_all(&database, if was_deleted { reason_name(CloseReason::Deleted) } else { "storage-lost" });
        }));
        Ok(Self {
            name: name.to_owned(),
            durability: settings.durability,
            identities: given.identities,
            host,
            root,
            members: RefCell::default(),
            open: Cell::new(0),
            can_store_blobs: Cell::new(None),
            validators: js_sys::Map::new(),
            wake,
            lifecycle: RefCell::default(),
        })
    }

    fn check_same(&self, settings: &Settings, given: &Given) -> Result<()> {
        let differs = if self.durability != settings.durability {
            Some("durability")
        } else if self.identities.clock != given.identities.clock {
            Some("clock")
        } else if self.identities.store != given.identities.store {
            Some("delayedDelivery.store")
        } else if self.host.delayed != settings.delayed {
            Some("delayedDelivery")
        } else {
            None
        };
        match differs {
            Some(option) => Err(Error::invalid_argument(
                option,
                "differs from that of a broker that is open on the same database here: all of them share one connection. Close it first, or give the same",
            )),
            None => self.root.check_codec(&given.codec),
        }
    }

    fn join(self: Rc<Self>, settings: &Settings, callbacks: Callbacks) -> Rc<Member> {
        self.open.set(self.open.get() + 1);
        let mut broker = self.root.another().with_lock_timeout(settings.lock_timeout);
        broker.size_limit = callbacks.size_limit.clone();
        let on_notification = callbacks.on_notification.clone();
        broker.listen(Rc::new(move |notification| invoke(&on_notification, &notification::to_js(notification))));
        let member = Rc::new(Member { broker, connection: Rc::clone(&self), callbacks, is_closed: Cell::new(false) });
        let mut members = self.members.borrow_mut();
        members.retain(|member| member.strong_count() > 0);
        members.push(Rc::downgrade(&member));
        drop(members);
        member
    }

    /// Whether bodies may hold Blobs. Probed once.
    pub(crate) async fn can_store_blobs(&self) -> bool {
        if let Some(known) = self.can_store_blobs.get() {
            return known;
        }
        let known = super::blobs::can_store(&*self.root.core.host.store).await;
        self.can_store_blobs.set(Some(known));
        known
    }

    /// Makes the connection suspend and restore with the page.
    fn follow(self: &Rc<Self>, page: &Page, lifecycle: Option<Lifecycle>) {
        page.attach(self);
        self.lifecycle.replace(lifecycle);
        if page.is_suspended() {
            self.suspend();
        }
    }

    pub(crate) fn suspend(&self) {
        if self.root.is_suspended() {
            return;
        }
        self.root.suspend();
        self.wake.take();
    }

    /// Publishes pending notifications and processes whatever is due.
    pub(crate) fn wake_up(&self) {
        // A page that is hidden may be about to close.
        if let Some(wake) = &*self.wake.borrow() {
            wake.flush();
        }
        self.root.wake();
    }

    pub(crate) fn restore(&self) {
        if self.root.is_suspended() {
            self.wake.replace(Some(open_channel(&self.name)));
            self.root.restore();
        }
    }

    /// Closes all brokers because the database was deleted, evicted, or upgraded by a newer build.
    fn close_from_outside(self: &Rc<Self>, reason: &str) {
        self.forget();
        self.disconnect();
        for member in self.live_members() {
            if !member.is_closed.replace(true) {
                let broker = Rc::clone(&member);
                spawn(async move { broker.broker.close().await });
                invoke(&member.callbacks.on_close, &JsValue::from_str(reason));
            }
        }
    }

    /// Closes the database and the channel, and removes the page listeners.
    fn disconnect(&self) {
        self.root.abandon();
        self.host.store.close();
        self.wake.take();
        self.lifecycle.take();
    }

    fn live_members(&self) -> Vec<Rc<Member>> {
        self.members.borrow().iter().filter_map(Weak::upgrade).collect_vec()
    }

    /// Unregisters the connection, so that no further broker joins it.
    fn forget(self: &Rc<Self>) {
        with(|connections| {
            let is_current =
                matches!(connections.get(&self.name), Some(Entry::Open(current)) if Rc::ptr_eq(current, self));
            if is_current {
                connections.remove(&self.name);
            }
        });
    }
}

impl Deref for Member {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.broker
    }
}

impl Member {
    /// Closes the broker, and the connection with the last one.
    pub(crate) async fn close(&self) {
        if self.is_closed.replace(true) {
            self.broker.close().await;
            return;
        }
        let connection = &self.connection;
        connection.open.set(connection.open.get().saturating_sub(1));
        let is_last = connection.open.get() == 0;
        if is_last {
            connection.forget();
        }
        self.broker.close().await;
        if is_last {
            connection.disconnect();
        }
        invoke(&self.callbacks.on_close, &JsValue::from_str("closed"));
    }
}

/// The package's name for a reason.
fn reason_name(reason: CloseReason) -> &'static str {
    match reason {
        CloseReason::Deleted => "deleted",
        CloseReason::UpgradedElsewhere => "upgraded-elsewhere",
    }
}

/// Calls one of the package's callbacks, which never throw.
fn invoke(callback: &Function, message: &JsValue) {
    let _ = callback.call1(&JsValue::UNDEFINED, message);
}
