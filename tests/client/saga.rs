//! The saga of docs/rust.md.

use crate::support::*;

#[derive(Serialize, Deserialize)]
enum Request {
    Book { city: String },
    Cancel { city: String },
}

#[derive(Serialize, Deserialize)]
enum Reply {
    Booked,
}

const BOOKING: Contract<Request, Reply> = Contract::new("Booking");

#[derive(Serialize, Deserialize)]
struct Trip {
    dialogs: Vec<ConversationHandle<Request>>,
    unconfirmed: Vec<ConversationHandle<Request>>,
}

async fn book(client: &Client, trips: &Service<Reply, Request>, city: &str) -> Result<(), ClientError> {
    let tx = client.begin()?;
    let flight = tx.begin_dialog(trips, "Flights").await?;
    let hotel = tx.begin_dialog(trips, "Hotels").related_conversation(&flight).await?;
    for dialog in [&flight, &hotel] {
        tx.send(dialog, &Request::Book { city: city.into() }).await?;
        tx.begin_timer(dialog, "no answer", Duration::from_secs(60)).await?;
    }
    let dialogs = vec![flight.handle(), hotel.handle()];
    tx.set_group_state(&flight, &Trip { unconfirmed: dialogs.clone(), dialogs }).await?;
    tx.commit().await
}

async fn follow(message: Message<DialogEvent<Reply>, Request>, tx: &Transaction) -> Result<(), HandlerError> {
    let mut trip: Trip = tx.group_state(message.group).await?.ok_or("The trip has no state.")?;
    match message.body {
        DialogEvent::Message(Reply::Booked) => {
            tx.cancel_timer(message.conversation, "no answer").await?;
            trip.unconfirmed.retain(|dialog| *dialog != message.conversation);
            if !trip.unconfirmed.is_empty() {
                return Ok(tx.set_group_state(message.group, &trip).await?);
            }
        }
        DialogEvent::Ended if !trip.unconfirmed.contains(&message.conversation) => return Ok(()),
        _ => {
            for row in tx.retained(message.conversation).whole_group().sent().reverse().await? {
                if let DialogEvent::Message(Request::Book { city }) = row.message()?.body {
                    tx.send(row.conversation(), &Request::Cancel { city }).await?;
                }
            }
        }
    }
    for dialog in trip.dialogs {
        tx.end(dialog).await?;
    }
    Ok(())
}

/// Hotels never answer in Atlantis, refuse on Mars, end without a reply in Troy, and are slow in Rome. There, Flights
/// ends its side after the reply.
async fn supply(client: &Client, name: &'static str, cancelled: &Log<String>) -> Result<Worker> {
    let log = cancelled.writer();
    Ok(client.service(name).accepts(BOOKING).await?.activate_with(async move |message, tx| {
        match message.body {
            DialogEvent::Message(Request::Book { city }) => match (name, &*city) {
                ("Hotels", "Atlantis") => {}
                ("Hotels", "Mars") => tx.end(message.conversation).with_error(1, "No rooms.").await?,
                ("Hotels", "Troy") => tx.end(message.conversation).await?,
                ("Hotels", "Rome") => _ = tx.send(message.conversation, &Reply::Booked).delay(secs(10)).await?,
                ("Flights", "Rome") => {
                    tx.send(message.conversation, &Reply::Booked).await?;
                    tx.end(message.conversation).await?;
                }
                _ => _ = tx.send(message.conversation, &Reply::Booked).await?,
            },
            DialogEvent::Message(Request::Cancel { city }) => log(format!("{name}: {city}")),
            _ => tx.end(message.conversation).await?,
        }
        Ok(())
    }))
}

#[apply(mount)]
async fn a_trip_is_booked_whole_or_cancelled(shop: Shop) -> Result<()> {
    let client = shop.client;
    let trips = client.service("Trips").initiates(BOOKING).retention(true).await?;
    let worker = trips.activate_with(follow);
    book(&client, &trips, "Lisbon").await?;

    book(&client, &trips, "Atlantis").await?;
    book(&client, &trips, "Mars").await?;
    let log = Log::default();
    let _suppliers = [supply(&client, "Flights", &log).await?, supply(&client, "Hotels", &log).await?];
    shop.clock.advance(secs(59)).await;
    assert_eq!(log.take(), ["Flights: Mars"]);
    shop.clock.advance(secs(1)).await;
    let mut cancelled = log.take();
    cancelled.sort();
    assert_eq!(cancelled, ["Flights: Atlantis", "Hotels: Atlantis"]);
    assert_eq!(client.conversations().await?, []);
    worker.stop().await;
    Ok(())
}

#[apply(mount)]
async fn an_end_cancels_the_trip_only_if_no_reply_came_before_it(shop: Shop) -> Result<()> {
    let (client, log) = (&shop.client, Log::default());
    let trips = client.service("Trips").initiates(BOOKING).retention(true).await?;
    let _workers =
        [trips.activate_with(follow), supply(client, "Flights", &log).await?, supply(client, "Hotels", &log).await?];
    book(client, &trips, "Rome").await?;
    book(client, &trips, "Troy").await?;
    shop.clock.advance(secs(10)).await;
    assert_eq!(log.take(), ["Flights: Troy"]);
    assert_eq!(client.conversations().await?, []);
    Ok(())
}
