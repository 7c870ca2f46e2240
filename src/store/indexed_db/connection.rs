//! A connection to a database, and what can happen to it.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use js_sys::Array;
use litemap::LiteMap;
use wasm_bindgen::prelude::*;
use web_sys::{Event, IdbTransaction, IdbVersionChangeEvent};

use super::super::failure::connection_lost;
use super::super::{Mode, StoreName};
use super::error::{from_exception, is_over, is_server_gone, is_unknown};
use super::lost::Losses;
use super::open::{Database, open};
use super::request::Requests;
use super::sys::{self, TransactionArguments};
use super::transaction::{Running, Transactions};
use super::watchdog::Watchdog;
use super::{CloseReason, IndexedDbOptions};
use crate::base::browser::close;
use crate::base::error::{ErrorCode, Result};

/// What has become of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// It can begin transactions.
    Open,
    /// The browser took it away. Another one may be opened.
    Lost,
    /// It was released by `Store::let_go`. Another one may be opened.
    Released,
    /// It was closed, by this context or for another tab's upgrade or deletion.
    Closed,
}

pub(super) struct Connection {
    database: Database,
    pub(super) requests: Rc<Requests>,
    pub(super) transactions: Rc<Transactions>,
    pub(super) watchdog: Watchdog,
    pub(super) losses: Losses,
    /// The browser has aborted a transaction for the quota since the last compaction.
    pub(super) was_full: Cell<bool>,
    /// The last commit was refused by a wrong count of the usage, and its work runs again.
    pub(super) is_repeating: Cell<bool>,
    /// Whether a commit has to be asked for from a success handler.
    pub(super) commits_late: bool,
    /// See [`Requests::add_sentinel`].
    pub(super) needs_sentinel: bool,
    arguments: TransactionArguments,
    /// Scopes that were used, as JavaScript takes them.
    scopes: RefCell<LiteMap<Vec<StoreName>, Array>>,
    fate: Rc<Cell<Fate>>,
    /// Owned here, so that they live as long as events may come.
    _on_version_change: Closure<dyn Fn(IdbVersionChangeEvent)>,
    _on_close: Closure<dyn Fn(Event)>,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("fate", &self.fate)
            .field("transactions", &self.transactions)
            .finish_non_exhaustive()
    }
}

impl Connection {
    pub(super) async fn open(name: &str, options: &IndexedDbOptions, is_known: bool) -> Result<Rc<Self>> {
        Ok(Self::new(open(name, is_known).await?, options))
    }

    pub(super) fn new(database: Database, options: &IndexedDbOptions) -> Rc<Self> {
        let requests = Rc::new(Requests::new());
        let transactions = Rc::new(Transactions::new());
        let fate = Rc::new(Cell::new(Fate::Open));

        let on_version_change = Closure::new({
            let (fate, notify, database) = (Rc::clone(&fate), options.on_close.clone(), database.handle());
            move |event: IdbVersionChangeEvent| {
                // At once, whatever the app does next: until then the other tab is blocked.
                close(&database);
                let reason =
                    if event.new_version().is_none() { CloseReason::Deleted } else { CloseReason::UpgradedElsewhere };
                if fate.replace(Fate::Closed) == Fate::Open
                    && let Some(notify) = &notify
                {
                    notify(reason);
                }
            }
        });
        let on_close = Closure::new({
            let (fate, requests, transactions) = (Rc::clone(&fate), Rc::clone(&requests), Rc::clone(&transactions));
            let notify = options.on_lost.clone();
            move |_: Event| {
                lose(&fate);
                requests.lose();
                transactions.lose();
                if let Some(notify) = &notify {
                    notify();
                }
            }
        });
        database.set_onversionchange(Some(on_version_change.as_ref().unchecked_ref()));
        database.set_onclose(Some(on_close.as_ref().unchecked_ref()));

        Rc::new(Self {
            database,
            requests,
            transactions,
            watchdog: Watchdog::default(),
            losses: Losses::default(),
            was_full: Cell::new(false),
            is_repeating: Cell::new(false),
            commits_late: sys::commits_late(),
            needs_sentinel: sys::is_firefox(),
            arguments: TransactionArguments::new(options.durability),
            scopes: RefCell::default(),
            fate,
            _on_version_change: on_version_change,
            _on_close: on_close,
        })
    }
}

impl Connection {
    pub(super) fn fate(&self) -> Fate {
        self.fate.get()
    }

    /// Begins a transaction. This is also where a connection that closed without an event is detected.
    pub(super) fn begin(&self, scope: &[StoreName], mode: Mode) -> Result<IdbTransaction> {
        // This is how a block of the reserve is released.
        let only_deletes = scope == [StoreName::Journal] && mode == Mode::Relaxed;
        self.arguments.begin(&self.database, &self.scope(scope), mode, only_deletes).map_err(|exception| {
            let is_closed = is_over(&exception);
            if is_closed || is_unknown(&exception) {
                lose(&self.fate);
            }
            if is_closed { connection_lost() } else { from_exception(exception) }
        })
    }

    /// Has the connection replaced if a transaction failed because its server is gone. The `close` event may never come.
    pub(super) fn note_failure(&self, running: &Running) {
        if let Some(read) = running.damaged_read.take() {
            self.losses.damaged_read.replace(Some(read));
        }
        let Some(exception) = running.transaction().error() else { return };
        if from_exception(exception.clone().into()).code() == ErrorCode::QuotaExceeded {
            self.was_full.set(true);
        }
        if is_server_gone(&exception) {
            lose(&self.fate);
        }
    }

    /// Releases the connection. Running transactions are rolled back without waiting, unless they are committing.
    pub(super) fn release(&self) {
        if self.fate.get() == Fate::Open {
            self.fate.set(Fate::Released);
        }
        // Failing the pending requests makes their tasks roll back.
        self.requests.lose();
        self.transactions.release();
        self.shut();
    }

    /// Rolls back an unanswered transaction, if still possible. The connection may be the cause, so it is replaced.
    pub(super) fn give_up(&self, running: &Rc<Running>) {
        self.transactions.forget(running);
        running.give_up();
        self.requests.fail(running);
        lose(&self.fate);
        self.shut();
    }

    /// Running transactions finish.
    pub(super) fn close(&self) {
        self.fate.set(Fate::Closed);
        self.shut();
    }

    fn shut(&self) {
        close(&self.database);
        self.rest();
    }

    fn scope(&self, scope: &[StoreName]) -> Array {
        if let Some(array) = self.scopes.borrow().get(scope) {
            return array.clone();
        }
        let array: Array = scope.iter().map(|store| JsValue::from_str(store.name())).collect();
        self.scopes.borrow_mut().insert(scope.to_vec(), array.clone());
        array
    }
}

fn lose(fate: &Cell<Fate>) {
    if fate.get() == Fate::Open {
        fate.set(Fate::Lost);
    }
}
