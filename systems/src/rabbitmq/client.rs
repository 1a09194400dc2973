//! Clients of RabbitMQ: each speaks AMQP to the server at its node, which passes on what belongs elsewhere.
//!
//! A message is put in when the server has confirmed it, and not before. A message that was taken out is confirmed to
//! the server afterwards; until then it belongs to the connection, and comes back when that ends. So a `dequeue`
//! without an answer has taken nothing, and may be sent again.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use amqprs::callbacks::ChannelCallback;
use amqprs::channel::{
    BasicAckArguments, BasicGetArguments, BasicPublishArguments, Channel, ConfirmSelectArguments,
    QueueDeclareArguments,
};
use amqprs::connection::{Connection as Amqp, OpenConnectionArguments};
use amqprs::error::Error;
use amqprs::{Ack, BasicProperties, Cancel, CloseChannel, FieldTable, Nack, Return};
use async_trait::async_trait;
use rashomon_checker::history::Value;
use rashomon_harness::operation::Operation;
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::system::BoxFuture;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::{QUEUE, status};
use crate::api::{Connection, Place, Places, TIMEOUT, unanswered};
use crate::connecting::Connecting;

/// How long an operation waits for a connection to one server.
const CONNECT_LIMIT: Duration = Duration::from_millis(500);
/// How long opening a connection may take in all.
const OPEN_LIMIT: Duration = Duration::from_secs(5);
/// How long it is waited for messages that are on their way back into the queue.
const PAUSE: Duration = Duration::from_millis(20);

/// What was taken out while the queue was drained, by whichever client. A drain that runs out of time leaves it to
/// the next one.
pub(super) type Drained = Arc<Mutex<Vec<Value>>>;

/// A client.
pub(super) struct Link {
    /// Whether it waits until a message is confirmed.
    confirms: bool,
    places: Places,
    drained: Drained,
    line: Option<(SocketAddr, Line)>,
    connecting: Connecting<Result<Line, Error>>,
    /// Whether a message is under way that may arrive.
    is_sent: bool,
}

impl Connection for Link {
    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            self.is_sent = false;
            let why = match tokio::time::timeout(within, self.perform(place, operation)).await {
                Ok(Ok(attempt)) => return attempt,
                Ok(Err(error)) => error.to_string(),
                Err(_) => TIMEOUT.into(),
            };
            // What this connection holds goes back into the queue.
            self.line = None;
            unanswered(self.is_sent, why)
        })
    }
}

impl Link {
    pub(super) fn new(confirms: bool, places: &Places, drained: &Drained) -> Self {
        let (places, drained) = (places.clone(), drained.clone());
        Link {
            confirms,
            places,
            drained,
            line: None,
            connecting: Connecting::default(),
            is_sent: false,
        }
    }

    async fn perform(&mut self, place: Place, operation: &Operation) -> Result<Attempt, Error> {
        if self.line.as_ref().is_none_or(|(address, _)| *address != place.address) {
            // The old one ends first.
            self.line = None;
            let opened =
                self.connecting.wait(place.address, CONNECT_LIMIT, Line::open(place.address));
            self.line = Some((place.address, opened.await.ok_or_else(late)??));
        }
        let (_, line) = self.line.as_mut().expect("it was just opened");
        match &*operation.f {
            "enqueue" => {
                self.is_sent = true;
                line.put(&operation.value).await?;
                match self.confirms {
                    true => confirmation(&mut line.told, &operation.value).await,
                    false => Ok(Attempt::Done(operation.value.clone())),
                }
            }
            "dequeue" => Ok(Attempt::Done(line.take().await?.unwrap_or(Value::Nil))),
            "drain" => {
                drain(line, &self.places, &self.drained).await?;
                let mut drained = self.drained.lock().unwrap_or_else(PoisonError::into_inner);
                Ok(Attempt::Done(Value::list(std::mem::take(&mut *drained))))
            }
            f => Ok(Attempt::Refused(format!("rabbitmq has no operation `{f}`"))),
        }
    }
}

/// Takes out messages until there are none, neither in the queue nor with a client that has not confirmed them.
async fn drain(line: &Line, places: &Places, drained: &Drained) -> Result<(), Error> {
    loop {
        while let Some(message) = line.take().await? {
            drained.lock().unwrap_or_else(PoisonError::into_inner).push(message);
        }
        if status::is_empty(places).await {
            return Ok(());
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn late() -> Error {
    Error::ConnectionOpenError(TIMEOUT.into())
}

/// An open connection.
struct Line {
    // Dropped first: closing the channel alone would leave it open.
    connection: Amqp,
    channel: Channel,
    told: UnboundedReceiver<Told>,
}

impl Line {
    async fn open(address: SocketAddr) -> Result<Self, Error> {
        let opening = finish(async move {
            let (host, port) = (address.ip().to_string(), address.port());
            let connection =
                Amqp::open(&OpenConnectionArguments::new(&host, port, "guest", "guest")).await?;
            let channel = connection.open_channel(None).await?;
            let (tell, told) = unbounded_channel();
            channel.register_callback(Ear(tell)).await?;
            channel.confirm_select(ConfirmSelectArguments::default()).await?;
            Ok(Line { connection, channel, told })
        });
        tokio::time::timeout(OPEN_LIMIT, opening).await.map_err(|_| late())?
    }

    async fn put(&self, message: &Value) -> Result<(), Error> {
        let body = serde_json::to_vec(message).expect("a value has a JSON form");
        let properties = BasicProperties::default().with_persistence(true).finish();
        let to = BasicPublishArguments::new("", QUEUE).mandatory(true).finish();
        self.channel.basic_publish(properties, body, to).await
    }

    /// The next message, if there is one.
    async fn take(&self) -> Result<Option<Value>, Error> {
        let channel = self.channel.clone();
        let got = finish(async move { channel.basic_get(BasicGetArguments::new(QUEUE)).await });
        let Some((delivery, _, body)) = got.await? else { return Ok(None) };
        // Whether that arrives is not told. If it does not, the message comes once more.
        let _ =
            self.channel.basic_ack(BasicAckArguments::new(delivery.delivery_tag(), false)).await;
        let text = || Value::text(String::from_utf8_lossy(&body));
        Ok(Some(serde_json::from_slice(&body).unwrap_or_else(|_| text())))
    }
}

/// Waits for the outcome of publishing `message`.
///
/// Only `basic.return` proves that no queue has the message: see `process_routing_mandatory` in RabbitMQ's
/// `rabbit_channel.erl`. It precedes the confirm.
async fn confirmation(
    events: &mut UnboundedReceiver<Told>,
    message: &Value,
) -> Result<Attempt, Error> {
    let closed = || Error::ChannelUseError("the server has closed the channel".into());
    let mut is_returned = false;
    loop {
        return Ok(match events.recv().await.ok_or_else(closed)? {
            Told::Returned => {
                is_returned = true;
                continue;
            }
            Told::Confirmed if is_returned => {
                unanswered(false, "the server does not know the queue".into())
            }
            Told::Confirmed => Attempt::Done(message.clone()),
            // It may have been written before something went wrong.
            Told::Refused => Attempt::Unsure("not confirmed (basic.nack)".into()),
        });
    }
}

/// Lets a request go on when nobody waits for its answer any more: the library panics if it cannot hand that over.
async fn finish<T: Send + 'static>(
    request: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    let done = tokio::spawn(request).await;
    done.unwrap_or_else(|error| Err(Error::InternalChannelError(error.to_string())))
}

/// What a server tells without being asked.
enum Told {
    Confirmed,
    Refused,
    /// No queue takes the message.
    Returned,
}

struct Ear(UnboundedSender<Told>);

impl Ear {
    fn hear(&self, told: Told) {
        // Nobody listens when the connection is being given up.
        let _ = self.0.send(told);
    }
}

#[async_trait]
impl ChannelCallback for Ear {
    async fn close(&mut self, _: &Channel, why: CloseChannel) -> Result<(), Error> {
        // An error ends the channel at once, and with it all requests that wait for an answer.
        Err(Error::ChannelCloseError(why.to_string()))
    }

    async fn cancel(&mut self, _: &Channel, _: Cancel) -> Result<(), Error> {
        Ok(())
    }

    async fn flow(&mut self, _: &Channel, active: bool) -> Result<bool, Error> {
        Ok(active)
    }

    async fn publish_ack(&mut self, _: &Channel, _: Ack) {
        self.hear(Told::Confirmed);
    }

    async fn publish_nack(&mut self, _: &Channel, _: Nack) {
        self.hear(Told::Refused);
    }

    async fn publish_return(&mut self, _: &Channel, _: Return, _: BasicProperties, _: Vec<u8>) {
        self.hear(Told::Returned);
    }
}

/// Returns the version that the server announces.
pub(super) async fn version(address: SocketAddr) -> Result<String, Error> {
    Ok(Line::open(address).await?.connection.server_properties().version().to_owned())
}

/// Creates the queue. `Err` says why it could not be done yet.
pub(super) async fn declare(address: SocketAddr, arguments: FieldTable) -> Result<(), Error> {
    let line = Line::open(address).await?;
    let queue = QueueDeclareArguments::durable_client_named(QUEUE).arguments(arguments).finish();
    finish(async move { line.channel.queue_declare(queue).await }).await.map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_returned_message_has_certainly_failed() {
        for (events, expected) in [
            (vec![Told::Confirmed], "Ok(Done"),
            (vec![Told::Returned, Told::Confirmed], "Ok(Elsewhere"),
            (vec![Told::Refused], "Ok(Unsure"),
            (vec![], "Err"),
        ] {
            let (sender, mut receiver) = unbounded_channel();
            assert!(events.into_iter().all(move |event| sender.send(event).is_ok()));
            let outcome = format!("{:?}", confirmation(&mut receiver, &Value::Nil).await);
            assert!(outcome.starts_with(expected), "{outcome}");
        }
    }
}
