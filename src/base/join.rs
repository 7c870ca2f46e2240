//! One `join_all` for all types. Each call of that of `futures` adds a copy of its scheduler to the wasm.

use std::pin::Pin;

use futures_util::StreamExt;
use futures_util::future::maybe_done;
use futures_util::stream::FuturesUnordered;

/// Runs the futures concurrently, and starts them in order. Returns their outputs in that order.
pub(crate) async fn join_all<F: Future>(futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let mut slots = Vec::new();
    for future in futures {
        slots.push(Box::pin(maybe_done(future)));
    }
    let mut running = FuturesUnordered::<Pin<&mut dyn Future<Output = ()>>>::new();
    for slot in &mut slots {
        running.push(slot.as_mut());
    }
    while running.next().await.is_some() {}
    drop(running);
    slots.iter_mut().filter_map(|slot| slot.as_mut().take_output()).collect()
}
