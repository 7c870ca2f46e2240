//! Work on n items grows like n, and a call in a group does not pay for the group's other conversations.
//!
//! Each row runs with [`FEW`] items and with ten times as many. No count per call may grow by more than half.

use std::rc::Rc;

use futures_util::future::{LocalBoxFuture, join_all};
use pocket_broker::engine::body::Body;
use pocket_broker::engine::store::Operation;
use pocket_broker::engine::{
    BeginDialog, Delay, Dependency, Destination, EndOptions, EnqueueOptions, Extent, PendingFilter, ReceiveOptions,
    RowFilter, Transaction,
};

use super::super::support::custom_store::settle;
use super::super::support::shop::{Shop, archived, begin, keyed, named, to_kitchen, top_of};
use super::super::support::{Bench, async_test};

/// Ten times as many are more than a context caches of the ready index.
const FEW: usize = 30;
const GROUP: &str = "00000000-0000-4000-8000-000000000001";
const OTHER_GROUP: &str = "00000000-0000-4000-8000-000000000002";
const LATER: Delay = Delay::After(1e6);

/// What exists beforehand, once for each item.
#[derive(Clone, Copy, PartialEq)]
enum Given {
    Nothing,
    /// A key with two messages. All first messages are older than the second ones.
    Lanes,
    /// A key with a delayed message, whose id is the item's name.
    Delayed,
    /// A dialog with an order, and a reply to it. The initiator's handle is the item's name.
    Dialogs,
    /// The same, and the initiator retains both.
    Retained,
    /// The same in [`GROUP`], which has a state.
    Group,
}

/// How the calls of a row are made.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    /// One for each item, in one transaction.
    InTransaction,
    /// One for each item, outside a transaction and without awaiting each other.
    Together,
    /// For the first item only.
    OnceInTransaction,
    Once,
}

struct Row {
    name: &'static str,
    given: Given,
    call: for<'a> fn(&'a Item<'a>) -> LocalBoxFuture<'a, ()>,
}

/// The item that a call is for.
struct Item<'a> {
    shop: &'a Shop,
    transaction: Option<&'a Transaction>,
    index: usize,
    names: &'a [Rc<str>],
}

macro_rules! row {
    ($name:literal, $given:ident, |$item:ident| $call:expr) => {
        Row { name: $name, given: Given::$given, call: |$item| Box::pin(async move { _ = $call }) }
    };
}

/// Calls a verb on the item's transaction, or else on the broker, which gets the arguments after `;` too.
macro_rules! on {
    ($item:ident.$verb:ident($($argument:expr),* $(; $more:expr)?)) => {
        match $item.transaction {
            Some(transaction) => transaction.$verb($($argument),*).await,
            None => $item.shop.broker.$verb($($argument),* $(, $more)?).await,
        }
        .expect(stringify!($verb))
    };
}

const ROWS: &[Row] = &[
    row!("beginDialog", Nothing, |it| it.begin_and_send(to_kitchen()).await),
    row!("beginDialog with reuse", Nothing, |it| {
        it.begin_and_send(BeginDialog { reuse: Some(it.key()), ..to_kitchen() }).await
    }),
    row!("beginDialog related to another each", Dialogs, |it| it.begin_and_send(related(it.name())).await),
    row!("beginDialog related to the same", Group, |it| it.begin_and_send(related(&it.names[0])).await),
    row!("beginDialog in a group", Group, |it| it.begin_and_send(in_group(GROUP)).await),
    row!("beginDialog in a new group", Nothing, |it| it.begin_and_send(in_group(GROUP)).await),
    row!("send", Dialogs, |it| it.send(it.name()).await),
    row!("send in a group", Group, |it| it.send(it.name()).await),
    row!("send with a delay", Dialogs, |it| {
        on!(it.send(vec![it.name().into()], vec![it.shop.message("Note", "m")], LATER.into()))
    }),
    row!("enqueue to new keys", Nothing, |it| it.enqueue(keyed(&it.key()), false, None).await),
    row!("enqueue", Lanes, |it| it.enqueue(keyed(&it.key()), false, None).await),
    row!("enqueue with replace", Lanes, |it| it.enqueue(keyed(&it.key()), true, None).await),
    row!("enqueue with dedupe", Nothing, |it| {
        it.enqueue(EnqueueOptions { dedupe_id: Some(it.key().into()), ..keyed(&it.key()) }, false, None).await
    }),
    row!("enqueue after another each", Lanes, |it| {
        it.enqueue(keyed(&format!("child {}", it.index)), false, Some(it.index)).await
    }),
    row!("enqueue after the previous", Nothing, |it| {
        it.enqueue(keyed(&it.key()), false, it.index.checked_sub(1)).await
    }),
    row!("enqueue with a delay", Nothing, |it| it.enqueue(delayed(&it.key()), false, None).await),
    row!("enqueue with a delay and replace", Delayed, |it| it.enqueue(delayed(&it.key()), true, None).await),
    row!("receive a whole lane", Lanes, |it| it.receive("kitchen", ReceiveOptions::default()).await),
    row!("receive one message of a lane", Lanes, |it| it.receive("kitchen", top_of(1)).await),
    row!("receive from dialogs", Dialogs, |it| it.receive("counter", ReceiveOptions::default()).await),
    row!("receive by handle", Group, |it| {
        it.receive("counter", ReceiveOptions { conversation: Some(it.name().into()), ..top_of(1) }).await
    }),
    row!("receive one reply of a group", Group, |it| it.receive("counter", top_of(1)).await),
    row!("receive one reply by group", Group, |it| {
        it.receive("counter", ReceiveOptions { group: Some(GROUP.into()), ..top_of(1) }).await
    }),
    row!("getConversationGroup", Dialogs, |it| {
        if let Some(transaction) = it.transaction {
            transaction.get_conversation_group("counter", None).await.expect("it is on").expect("one is ready");
        }
    }),
    row!("end", Dialogs, |it| on!(it.end_conversation(it.name(), EndOptions::default()))),
    row!("end in a group", Group, |it| on!(it.end_conversation(it.name(), EndOptions::default()))),
    row!("end in a group, newest first", Group, |it| {
        on!(it.end_conversation(&it.names[it.names.len() - 1 - it.index], EndOptions::default()))
    }),
    row!("move into a group", Dialogs, |it| on!(it.move_conversation(it.name(), Destination::Named(GROUP.into())))),
    row!("move between groups", Group, |it| {
        on!(it.move_conversation(it.name(), Destination::Named(OTHER_GROUP.into())))
    }),
    row!("begin a timer", Dialogs, |it| on!(it.begin_conversation_timer(it.name(), Some(1e6), named("t", None)))),
    row!("set the state of each group", Dialogs, |it| on!(it.set_group_state(it.name(), state()))),
    row!("get the state of each group", Dialogs, |it| on!(it.get_group_state(it.name()))),
    row!("set the state of one group", Group, |it| on!(it.set_group_state(GROUP, state()))),
    row!("get the state of one group", Group, |it| on!(it.get_group_state(GROUP))),
    row!("clear the state of one group", Group, |it| on!(it.set_group_state(GROUP, Body::none()))),
    row!("cancel a delayed message", Delayed, |it| assert!(on!(it.cancel(it.name())))),
    row!("reschedule", Delayed, |it| assert!(on!(it.reschedule(it.name(), 4e12)))),
    row!("cancel a key", Lanes, |it| assert_eq!(it.cancel(Some(it.key().into()), None).await, 2)),
    row!("cancel by id", Lanes, |it| assert_eq!(it.cancel(Some(it.key().into()), Some(it.name().into())).await, 1)),
    row!("cancel the first key", Lanes, |it| {
        let first = RowFilter { limit: Some(1.0), ..RowFilter::default() };
        it.cancel(on!(it.select("kitchen", &first, None, Extent::All)).rows[0].key.clone(), None).await
    }),
    row!("enqueue, then count", Lanes, |it| {
        it.enqueue(keyed(&it.key()), false, None).await;
        on!(it.count("kitchen", &RowFilter::default()));
        on!(it.count_pending("kitchen", &PendingFilter::default(), None))
    }),
    row!("enqueue, then select", Nothing, |it| {
        it.enqueue(keyed(&it.key()), false, None).await;
        on!(it.select_by_key("kitchen", &it.key(), &RowFilter::default(), None, Extent::All))
    }),
    row!("receive, then count", Lanes, |it| {
        it.receive("kitchen", ReceiveOptions::default()).await;
        on!(it.count("kitchen", &RowFilter::default()))
    }),
    row!("send, then info", Dialogs, |it| (it.send(it.name()).await, on!(it.info(it.name())))),
    row!("send, then retained", Retained, |it| {
        it.send(it.name()).await;
        if let Some(transaction) = it.transaction {
            let own = RowFilter { conversation: Some(it.name().into()), ..RowFilter::default() };
            assert_eq!(transaction.retained(&own).await.expect("it retains").len(), 2);
        }
    }),
];

/// The rows whose verbs each wait for a read of their own in a transaction's commit.
const READ_ONE_BY_ONE: [&str; 11] = [
    "enqueue with replace",
    "enqueue with a delay and replace",
    "end",
    "end in a group",
    "end in a group, newest first",
    "set the state of each group",
    "cancel a delayed message",
    "reschedule",
    "cancel a key",
    "cancel by id",
    "cancel the first key",
];

impl Item<'_> {
    fn name(&self) -> &str {
        &self.names[self.index]
    }

    fn key(&self) -> String {
        self.index.to_string()
    }

    async fn send(&self, handle: &str) {
        on!(self.send(vec![handle.into()], vec![self.shop.message("Note", "m")], Default::default()));
    }

    async fn begin_and_send(&self, options: BeginDialog) -> Rc<str> {
        let handle = on!(self.begin_dialog(options)).handle;
        self.send(&handle).await;
        handle
    }

    /// Returns the message's id.
    async fn enqueue(&self, options: EnqueueOptions, replace: bool, after: Option<usize>) -> Rc<str> {
        let after =
            Vec::from_iter(after.map(|key| Dependency { queue: "kitchen".into(), key: key.to_string().into() }));
        let options = EnqueueOptions { replace, after, ..options };
        on!(self.enqueue("kitchen", vec![self.shop.message("DEFAULT", "m")], options))[0].to_string().into()
    }

    async fn cancel(&self, key: Option<Rc<str>>, message_id: Option<Rc<str>>) -> u64 {
        let filter = PendingFilter { key, message_id };
        on!(self.cancel_pending("kitchen", &filter, None; false))
    }

    async fn receive(&self, queue: &str, options: ReceiveOptions) {
        assert!(!on!(self.receive(queue, options; None)).is_empty());
    }

    /// Creates the item, and returns its name.
    async fn create(&self, given: Given) -> Rc<str> {
        match given {
            Given::Nothing => "".into(),
            Given::Lanes => {
                self.enqueue(keyed(&self.key()), false, None).await;
                self.enqueue(keyed(&self.key()), false, None).await
            }
            Given::Delayed => self.enqueue(delayed(&self.key()), false, None).await,
            Given::Dialogs | Given::Retained => self.begin_and_send(to_kitchen()).await,
            Given::Group => self.begin_and_send(in_group(GROUP)).await,
        }
    }
}

fn related(handle: &str) -> BeginDialog {
    BeginDialog { related_conversation: Some(handle.into()), ..to_kitchen() }
}

fn in_group(group: &str) -> BeginDialog {
    BeginDialog { related_group: Some(group.into()), ..to_kitchen() }
}

fn delayed(key: &str) -> EnqueueOptions {
    EnqueueOptions { delay: Some(LATER), ..keyed(key) }
}

fn state() -> Body {
    Body::small("state".into())
}

/// Creates `count` items, and returns their names.
async fn prepare(shop: &Shop, given: Given, count: usize) -> Vec<Rc<str>> {
    // Claims conversation numbers, so that the items get consecutive ones.
    shop.begin().await;
    shop.retain("counter", given == Given::Retained).await;
    let create = async |index| Item { shop, transaction: None, index, names: &[] }.create(given).await;
    let names = join_all((0..count).map(create)).await;
    if matches!(given, Given::Dialogs | Given::Retained | Given::Group) {
        let orders = shop.messages("kitchen", Default::default()).await;
        join_all(orders.iter().map(|order| shop.send(&order.conversation_handle, "Confirm", "m"))).await;
    }
    if given == Given::Group {
        shop.broker.set_group_state(GROUP, state()).await.expect("the group exists");
    }
    settle().await;
    names
}

const COUNTS: [&str; 3] = ["storage transactions", "requests", "records"];

/// The [`COUNTS`] so far.
fn counts(shop: &Shop) -> [usize; 3] {
    let (begun, reads) = (shop.faults.calls(Operation::Begin), shop.faults.reads() + shop.faults.writes());
    [begun as usize, reads as usize, shop.counts.records.get()]
}

/// The [`COUNTS`] of a row with `count` items, and the round trips of its transaction's commit.
async fn measure(row: &Row, way: Way, count: usize) -> ([usize; 3], usize) {
    let shop = &Shop::open(Bench::memory()).await;
    let names = &prepare(shop, row.given, count).await;
    let transaction = matches!(way, Way::InTransaction | Way::OnceInTransaction).then(|| begin(shop));
    let calls = if matches!(way, Way::Once | Way::OnceInTransaction) { 1 } else { count };
    let items =
        Vec::from_iter((0..calls).map(|index| Item { shop, transaction: transaction.as_deref(), index, names }));
    let before = counts(shop);
    if transaction.is_some() {
        for item in &items {
            (row.call)(item).await;
        }
    } else {
        join_all(items.iter().map(row.call)).await;
    }
    shop.counts.round_trips.set(Some(0));
    if let Some(transaction) = &transaction {
        transaction.commit().await.expect("it commits");
    }
    let (after, trips) = (counts(shop), shop.counts.round_trips.take().unwrap_or(0));
    if count == FEW {
        shop.assert_sound().await;
    }
    (std::array::from_fn(|index| after[index] - before[index]), trips)
}

async fn check(way: Way, is_meant: fn(&Row) -> bool) {
    let times = if matches!(way, Way::Once | Way::OnceInTransaction) { 1 } else { 10 };
    let mut broken = Vec::new();
    for row in ROWS.iter().filter(|row| is_meant(row)) {
        let ((few, few_trips), (many, trips)) = (measure(row, way, FEW).await, measure(row, way, 10 * FEW).await);
        for (index, name) in COUNTS.iter().enumerate().filter(|(index, _)| 2 * many[*index] > 3 * times * few[*index]) {
            broken.push(format!("{}: {} {name}, then {}", row.name, few[index], many[index]));
        }
        // A commit blocks other writers, so its verbs should share their round trips.
        if trips > if READ_ONE_BY_ONE.contains(&row.name) { 15 * few_trips } else { few_trips + FEW } {
            broken.push(format!("{}: {few_trips} round trips in the commit, then {trips}", row.name));
        }
    }
    assert!(broken.is_empty(), "{way:?}, with {FEW} items and ten times as many:\n{}", broken.join("\n"));
}

async_test! {
    async fn the_latest_retained_row_costs_the_same_however_long_the_history() {
        let shop = &Shop::open(Bench::memory()).await;
        shop.retain("counter", true).await;
        let (dialog, mut costs) = (shop.begin().await, Vec::new());
        for count in [FEW, 10 * FEW] {
            for _ in 0..count {
                shop.send(&dialog.handle, "Note", "m").await;
            }
            shop.send(&dialog.handle, "Order", "latest").await;
            let (conversation, message_type) = (Some(Rc::clone(&dialog.handle)), Some("Order".into()));
            let latest = RowFilter { conversation, message_type, reverse: true, limit: Some(1.0), ..Default::default() };
            costs.push(shop.records_read(begin(shop).retained(&latest)).await);
        }
        assert_eq!(costs[0], costs[1]);
    }
}

async_test! {
    async fn an_end_that_archives_many_runs_reads_and_writes_them_in_slices() {
        const RUNS: usize = 700;
        // Unread rows are archived without being asked for.
        for (options, is_in_transaction) in [(archived(), false), (archived(), true), (EndOptions::default(), false)] {
            let shop = &Shop::open(Bench::memory()).await;
            let dialog = shop.order("0").await;
            for number in 1..RUNS {
                shop.send(&dialog.initiator, "Note", &number.to_string()).await;
            }
            let transaction = is_in_transaction.then(|| begin(shop));
            let item = Item { shop, transaction: transaction.as_deref(), index: 0, names: &[] };
            assert_eq!(on!(item.end_conversation(&dialog.target, options)).archived, RUNS as u64);
            if let Some(transaction) = transaction {
                transaction.commit().await.expect("it commits");
            }
            let most = [shop.counts.most_read.get(), shop.counts.most_written.get()];
            assert!(most.iter().all(|most| *most <= 256), "{most:?} records were read and written at once");
            let rows = shop.broker.archive(&RowFilter::default(), None, Extent::All).await.expect("it is there").rows;
            let bodies = rows.iter().flat_map(|rows| rows.messages()).map(|message| message.body.text());
            assert!(bodies.eq((0..RUNS).map(|number| Some(number.to_string()))));
            shop.assert_sound().await;
        }
    }
}

async_test! {
    async fn the_calls_of_a_transaction_cost_the_same_each_however_many_there_are() {
        check(Way::InTransaction, |_| true).await;
    }
}

async_test! {
    async fn calls_that_are_made_together_cost_the_same_each_however_many_there_are() {
        check(Way::Together, |_| true).await;
    }
}

async_test! {
    async fn a_call_in_a_group_costs_the_same_however_large_the_group() {
        for way in [Way::Once, Way::OnceInTransaction] {
            check(way, |row| row.given == Given::Group).await;
        }
    }
}
