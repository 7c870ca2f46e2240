//! The Rust side of `bench/app-tab.mjs`: several queues with workers, a badge and two live lists.

use std::rc::Rc;

use futures_util::{StreamExt, stream};
use pocket_broker::prelude::*;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::Order;

#[wasm_bindgen]
extern "C" {
    pub type Page;

    #[wasm_bindgen(method)]
    fn show(this: &Page, name: &str, numbers: Vec<u32>);

    #[wasm_bindgen(method)]
    fn fail(this: &Page, error: JsError);

    /// Whether the order was accepted.
    #[wasm_bindgen(method)]
    fn send(this: &Page, number: u32) -> bool;
}

#[wasm_bindgen]
pub struct LiveApp {
    client: Client,
    queues: Rc<[Queue<Order>]>,
    page: Rc<Page>,
    workers: Vec<Worker>,
}

#[wasm_bindgen]
impl LiveApp {
    pub async fn open(name: String, names: Vec<String>, page: Page) -> Result<LiveApp, JsError> {
        let client = Client::builder(name).open().await?;
        let mut queues = Vec::new();
        for name in &names {
            queues.push(client.queue(name).await?);
        }
        let app = Self { client, queues: queues.into(), page: Rc::new(page), workers: Vec::new() };
        for (name, filter) in [("unsent", Filter::all()), ("failures", PendingState::Failed.into())] {
            let (queues, page) = (Rc::clone(&app.queues), Rc::clone(&app.page));
            spawn_local(async move {
                follow(&queues, &page, name, filter).await.unwrap_or_else(|error| page.fail(error.into()));
            });
        }
        Ok(app)
    }

    pub fn start(&mut self) {
        for queue in self.queues.iter() {
            let page = Rc::clone(&self.page);
            let send = async move |order: Order| page.send(order.n).then_some(()).ok_or_else(refused);
            self.workers.push(queue.worker().finally(Finally::ErrorQueue).activate(send));
        }
    }

    pub async fn close(self) {
        for worker in self.workers {
            worker.stop().await;
        }
        self.client.close().await;
    }
}

fn refused() -> HandlerError {
    HandlerError::give_up("Refused")
}

/// Shows the messages of all queues as one list. Rust has no live count, so the badge is the length of a list.
async fn follow(queues: &[Queue<Order>], page: &Page, name: &str, filter: Filter) -> Result<(), ClientError> {
    let watches = queues.iter().enumerate();
    let mut changes =
        stream::select_all(watches.map(|(at, queue)| queue.watch_matching(filter.clone()).map(move |rows| (at, rows))));
    let mut lists = vec![Vec::new(); queues.len()];
    while let Some((at, rows)) = changes.next().await {
        lists[at] = rows?.into_iter().map(|row| Ok(row.body?.n)).collect::<Result<_, ClientError>>()?;
        let numbers = lists.concat();
        if name == "unsent" {
            page.show("badge", vec![numbers.len() as u32]);
        }
        page.show(name, numbers);
    }
    Ok(())
}
