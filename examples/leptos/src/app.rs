//! The page: a form, and a live list of the orders that the server has not accepted yet.

use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::{spawn_local, spawn_local_scoped_with_cancellation};
use pocket_broker::prelude::*;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::{Order, http, place, start_sending, status};

/// A `Queue` is not `Send`. This handle to it is `Send` and `Copy`, so any closure in a view can use it.
type Orders = StoredValue<Queue<Order>, LocalStorage>;
type Problem = RwSignal<Option<ClientError>>;

#[wasm_bindgen]
pub fn mount() {
    console_error_panic_hook::set_once();
    mount_to_body(App);
}

async fn open(problem: Problem) -> Result<Queue<Order>, ClientError> {
    let client = Client::builder("restaurant").on_critical_error(move |error| problem.set(Some(error))).open().await?;
    client.queue::<Order>("orders").await
}

#[component]
fn App() -> impl IntoView {
    let problem = Problem::new(None);
    let queue = LocalResource::new(move || open(problem));
    view! {
        <main>
            <h1>"Orders"</h1>
            <Alert title="The storage has failed." problem />
            {move || match queue.get() {
                None => view! { <p>"Opening…"</p> }.into_any(),
                Some(Ok(queue)) => view! { <OrderPad queue /> }.into_any(),
                Some(Err(error)) => view! { <p role="alert">"Orders can't be stored. " {error.to_string()}</p> }.into_any(),
            }}
        </main>
    }
}

#[component]
fn OrderPad(queue: Queue<Order>) -> impl IntoView {
    // The component owns both values. When it is removed, Leptos drops them, and the worker stops.
    StoredValue::new_local(start_sending(&queue, http::post));
    let orders = StoredValue::new_local(queue);
    view! {
        <OrderForm orders />
        <Unsent orders />
    }
}

#[component]
fn OrderForm(orders: Orders) -> impl IntoView {
    let (table, dish) = (RwSignal::new(1), RwSignal::new(String::new()));
    let (is_saving, problem) = (RwSignal::new(false), Problem::new(None));
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        if is_saving.get() {
            return;
        }
        is_saving.set(true);
        let order = Order { table: table.get(), dish: dish.get().trim().into() };
        spawn_local(async move {
            let placed = place(&orders.get_value(), &order).await;
            // Until the commit, the form has the only copy.
            if placed.is_ok() {
                dish.set(String::new());
            }
            problem.set(placed.err());
            is_saving.set(false);
        });
    };
    view! {
        <form on:submit=submit>
            <label>
                "Table"
                <select on:change:target=move |event| table.set(event.target().value().parse().unwrap_or(1))>
                    {(1..=12).map(|number| view! { <option>{number}</option> }).collect_view()}
                </select>
            </label>
            <label>
                "Dish"
                <input bind:value=dish readonly=is_saving required pattern=r".*\S.*" maxlength="200" />
            </label>
            <button>"Order"</button>
        </form>
        <Alert title="The order was not saved." problem />
    }
}

#[component]
fn Unsent(orders: Orders) -> impl IntoView {
    let (unsent, problem) = (RwSignal::new(None), Problem::new(None));
    let mut lists = orders.read_value().watch();
    spawn_local_scoped_with_cancellation(async move {
        while let Some(list) = lists.next().await {
            problem.set(list.as_ref().err().cloned());
            unsent.set(list.ok());
        }
    });
    view! {
        <h2>"On the way to the kitchen"</h2>
        <Alert title="The list can't be read." problem />
        <ul>
            // A row is drawn again when its key changes.
            <For each=move || unsent.get().unwrap_or_default() key=|order| (order.id, status(order)) let:order>
                <Row orders order />
            </For>
        </ul>
        <p role="status">{move || unsent.read().as_ref().is_some_and(Vec::is_empty).then_some("No orders are waiting.")}</p>
    }
}

#[component]
fn Row(orders: Orders, order: PendingMessage<Order>) -> impl IntoView {
    let (id, is_refused, problem) = (order.id, order.state == PendingState::Failed, Problem::new(None));
    let retry = move |_| spawn_local(async move { problem.set(orders.get_value().retry_now(id).await.err()) });
    let discard = move |_| spawn_local(async move { problem.set(orders.get_value().cancel(id).await.err()) });
    let title = match &order.body {
        Ok(Order { table, dish }) => format!("Table {table}: {dish}"),
        Err(_) => "Unreadable order".into(),
    };
    view! {
        <li class:refused=is_refused>
            <div>
                <strong>{title}</strong>
                <small>{status(&order)}</small>
            </div>
            <Show when=move || is_refused>
                <button on:click=retry>"Retry"</button>
                <button on:click=discard>"Discard"</button>
            </Show>
            <Alert title="The order was not changed." problem />
        </li>
    }
}

#[component]
fn Alert(title: &'static str, problem: Problem) -> impl IntoView {
    move || problem.get().map(|error| view! { <p role="alert">{format!("{title} {error}")}</p> })
}
