//! A long list, which is read whole or page by page. Each kind of list has its filters in the file of its subject.

use std::fmt;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::SystemTime;
use std::vec;

use futures_util::future::LocalBoxFuture;
use futures_util::stream::{Next, TryCollect};
use futures_util::{FutureExt, Stream, StreamExt, TryStreamExt};

use super::connection::Connection;
use super::error::Result;
use super::time::instant;
use crate::base::Instant;
use crate::broker::Broker;
use crate::views::{Extent, Page, Position};

/// A list of `T`s that may be long. `F` says which filters it has. Set them before you read it. Each one
/// narrows the list, so two that contradict each other leave it empty.
///
/// Awaiting it gives a `Vec` of one moment. As a `Stream`, it holds one page of about 256 rows or 4 MiB at a time, and
/// later pages may show later commits. An error ends the stream.
///
/// ```ignore-wasm32
/// # use pocket_broker::prelude::*;
/// # pocket_broker::testing::block_on(async {
/// # let client = Client::builder("shop").in_memory().open().await?;
/// let latest = client.archive().reverse().limit(20).await?;
///
/// let mut orders = client.archive().message_type("Order");
/// while let Some(row) = orders.next().await {
///     println!("for {}", row?.service());
/// }
/// # Ok::<_, ClientError>(()) }).unwrap();
/// ```
#[must_use = "it does nothing until it is awaited or polled"]
pub struct List<T, F = ()> {
    pub(super) filter: F,
    read: Read<T, F>,
    extent: Extent,
    left: usize,
    rows: vec::IntoIter<T>,
    next: NextPage<T>,
}

type Read<T, F> = Box<dyn Fn(F, Option<Position>, Extent) -> Reading<T>>;
type Reading<T> = LocalBoxFuture<'static, Result<Page<T>>>;

enum NextPage<T> {
    /// `None`: the first.
    At(Option<Position>),
    Reading(Reading<T>),
    None,
}

impl<T: 'static, F: Default + 'static> List<T, F> {
    pub(super) fn new(
        connection: &Rc<Connection>,
        read: impl AsyncFn(&Broker, F, Option<&[f64]>, Extent) -> Result<Page<T>> + 'static,
    ) -> Self {
        let shared = Rc::new((Rc::clone(connection), read));
        let read = move |filter, position: Option<Position>, extent| {
            let connection = Rc::clone(&shared.0);
            let shared = Rc::clone(&shared);
            let page = async move |broker: &Broker| Ok(shared.1(broker, filter, position.as_deref(), extent).await);
            async move { connection.run(page).await? }.boxed_local()
        };
        Self {
            filter: F::default(),
            read: Box::new(read),
            extent: Extent::Page,
            left: usize::MAX,
            rows: vec::IntoIter::default(),
            next: NextPage::At(None),
        }
    }
}

/// The bound of a filter `before`, which may have one already.
pub(super) fn earlier(bound: Option<Instant>, time: SystemTime) -> Option<Instant> {
    let time = instant(time);
    bound.filter(|bound| *bound < time).or(Some(time))
}

impl<T, F: Clone> List<T, F> {
    /// Sets a field of the filter. If that has another value already, no row can match both.
    pub(super) fn only<V: PartialEq>(mut self, field: fn(&mut F) -> &mut Option<V>, value: V) -> Self {
        let field = field(&mut self.filter);
        if field.as_ref().is_some_and(|earlier| *earlier != value) {
            self.left = 0;
        }
        *field = Some(value);
        self
    }

    /// At most so many rows. It reads page by page, also if it is awaited.
    pub fn limit(self, rows: usize) -> Self {
        Self { left: self.left.min(rows), ..self }
    }

    /// The next row. This is `StreamExt::next`, without the import.
    #[expect(clippy::should_implement_trait, reason = "it is a stream, not an iterator")]
    pub fn next(&mut self) -> Next<'_, Self> {
        StreamExt::next(self)
    }
}

impl<T, F: Clone> Stream for List<T, F> {
    type Item = Result<T>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<T>>> {
        let list = self.get_mut();
        // A page before the last may be empty.
        while list.left > 0 {
            if let Some(row) = list.rows.next() {
                list.left -= 1;
                return Poll::Ready(Some(Ok(row)));
            }
            match &mut list.next {
                NextPage::At(position) => {
                    list.next = NextPage::Reading((list.read)(list.filter.clone(), position.take(), list.extent));
                }
                NextPage::Reading(reading) => {
                    let page = ready!(reading.poll_unpin(context));
                    list.next = NextPage::None;
                    let Page { rows, next } = page?;
                    list.rows = rows.into_iter();
                    if next.is_some() {
                        list.next = NextPage::At(next);
                    }
                }
                NextPage::None => break,
            }
        }
        Poll::Ready(None)
    }
}

impl<T, F: Clone> IntoFuture for List<T, F> {
    type Output = Result<Vec<T>>;
    type IntoFuture = TryCollect<Self, Vec<T>>;

    fn into_future(mut self) -> Self::IntoFuture {
        if self.left == usize::MAX {
            self.extent = Extent::All;
        }
        self.try_collect()
    }
}

/// No field is ever pinned.
impl<T, F> Unpin for List<T, F> {}

impl<T, F: fmt::Debug> fmt::Debug for List<T, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("List").field("filter", &self.filter).finish_non_exhaustive()
    }
}
