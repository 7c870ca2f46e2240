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
    missing: u32,
}

async fn book(client: &Client, trips: &Service<Reply, Request>, city: &str) -> Result<(), ClientError> {
    let tx = client.begin()?;
    let flight = tx.begin_dialog(trips, "Flights").await?;
    let hotel = tx.begin_dialog(trips, "Hotels").related_conversation(&flight).await?;
    for dialog in [&flight, &hotel] {
        tx.send(dialog, &Request::Book { city: city.into() }).await?;
        tx.begin_timer(dialog, "no answer", Duration::from_secs(60)).await?;
    }
    tx.set_group_state(&flight, &Trip { dialogs: vec![flight.handle(), hotel.handle()], missing: 2 }).await?;
    tx.commit().await
}

async fn follow(message: Message<DialogEvent<Reply>, Request>, tx: &Transaction) -> Result<(), HandlerError> {
    let mut trip: Trip = tx.group_state(message.group).await?.ok_or("The trip has no state.")?;
    if let DialogEvent::Message(Reply::Booked) = message.body {
        tx.cancel_timer(message.conversation, "no answer").await?;
        trip.missing -= 1;
        if trip.missing > 0 {
            return Ok(tx.set_group_state(message.group, &trip).await?);
        }
    } else {
        for row in tx.retained(message.conversation).whole_group().sent().reverse().await? {
            if let DialogEvent::Message(Request::Book { city }) = row.message()?.body {
                tx.send(row.conversation(), &Request::Cancel { city }).await?;
            }
        }
    }
    for dialog in trip.dialogs {
        tx.end(dialog).await?;
    }
    Ok(())
}

/// Hotels never answer in Atlantis, and refuse on Mars.
async fn supply(client: &Client, name: &'static str, cancelled: &Log<String>) -> Result<Worker> {
    let log = cancelled.writer();
    Ok(client.service(name).accepts(BOOKING).await?.activate_with(async move |message, tx| {
        match message.body {
            DialogEvent::Message(Request::Book { city }) => match (name, &*city) {
                ("Hotels", "Atlantis") => {}
                ("Hotels", "Mars") => tx.end(message.conversation).with_error(1, "No rooms.").await?,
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
