//! Clients of RabbitMQ. Each client speaks AMQP to the server on its node, which forwards requests
//! to other nodes as needed.
//!
//! An `enqueue` succeeds only when the server has confirmed the message. A dequeued message is
//! acknowledged after it is received. Until then it belongs to the connection, and is requeued if
//! the connection closes. A `dequeue` without a response has therefore removed nothing, and can be
//! retried.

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
use rashomon_harness::retry::Attempt;
use rashomon_harness::system::{BoxFuture, transcript};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::{QUEUE, status};
use crate::api::{Connection, Endpoint, Endpoints, TIMEOUT, outcome_without_response};
use crate::pending_connections::PendingConnections;

/// Time for which an operation waits for a connection to one server.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Overall timeout for opening a connection.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which the `drain` operation polls for messages that are being requeued.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The messages that `drain` operations have removed from the queue but not yet returned, shared by
/// all clients. If a drain times out, the next drain returns its messages.
pub(super) type DrainedMessages = Arc<Mutex<Vec<Value>>>;

/// A client's connection state.
pub(super) struct RabbitConnection {
    /// Whether the client waits for publisher confirms.
    confirms: bool,
    endpoints: Endpoints,
    drained: DrainedMessages,
    session: Option<(SocketAddr, Session)>,
    connecting: PendingConnections<Result<Session, Error>>,
    /// Whether a message has been sent and may be enqueued.
    is_sent: bool,
}

impl Connection for RabbitConnection {
    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            self.is_sent = false;
            let why = match tokio::time::timeout(timeout, self.perform(endpoint, operation)).await {
                Ok(Ok(attempt)) => return attempt,
                Ok(Err(error)) => error.to_string(),
                Err(_) => TIMEOUT.into(),
            };
            // Closing the connection requeues its unacknowledged messages.
            self.session = None;
            outcome_without_response(self.is_sent, why)
        })
    }
}

impl RabbitConnection {
    pub(super) fn new(confirms: bool, endpoints: &Endpoints, drained: &DrainedMessages) -> Self {
        let (endpoints, drained) = (endpoints.clone(), drained.clone());
        RabbitConnection {
            confirms,
            endpoints,
            drained,
            session: None,
            connecting: PendingConnections::default(),
            is_sent: false,
        }
    }

    async fn perform(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
    ) -> Result<Attempt, Error> {
        if self.session.as_ref().is_none_or(|(address, _)| *address != endpoint.address) {
            // Close the old connection first.
            self.session = None;
            let opened = self.connecting.wait(
                endpoint.address,
                CONNECT_TIMEOUT,
                Session::open(endpoint.address),
            );
            self.session = Some((endpoint.address, opened.await.ok_or_else(timeout_error)??));
        }
        let (_, session) = self.session.as_mut().expect("the connection was just opened");
        match &*operation.f {
            "enqueue" => {
                self.is_sent = true;
                session.publish(&operation.value).await?;
                match self.confirms {
                    true => await_publisher_confirm(&mut session.events, &operation.value).await,
                    false => Ok(Attempt::Done(operation.value.clone())),
                }
            }
            "dequeue" => Ok(Attempt::Done(session.get().await?.unwrap_or(Value::Nil))),
            "drain" => {
                drain(session, &self.endpoints, &self.drained).await?;
                let mut drained = self.drained.lock().unwrap_or_else(PoisonError::into_inner);
                Ok(Attempt::Done(Value::list(std::mem::take(&mut *drained))))
            }
            f => Ok(Attempt::Refused(format!("rabbitmq has no operation `{f}`"))),
        }
    }
}

/// Dequeues messages until the queue is empty and no client holds an unacknowledged message.
async fn drain(
    session: &Session,
    endpoints: &Endpoints,
    drained: &DrainedMessages,
) -> Result<(), Error> {
    loop {
        while let Some(message) = session.get().await? {
            drained.lock().unwrap_or_else(PoisonError::into_inner).push(message);
        }
        if status::is_empty(endpoints).await {
            return Ok(());
        }
        tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
    }
}

fn timeout_error() -> Error {
    Error::ConnectionOpenError(TIMEOUT.into())
}

/// An open AMQP connection and its channel.
struct Session {
    // This field comes first so that it is dropped first. Closing only the channel would leave the
    // connection open.
    connection: Amqp,
    channel: Channel,
    events: UnboundedReceiver<PublishEvent>,
}

impl Session {
    async fn open(address: SocketAddr) -> Result<Self, Error> {
        let opening = run_uncancellable(async move {
            let (host, port) = (address.ip().to_string(), address.port());
            let connection =
                Amqp::open(&OpenConnectionArguments::new(&host, port, "guest", "guest")).await?;
            let channel = connection.open_channel(None).await?;
            let (sender, events) = unbounded_channel();
            channel.register_callback(EventForwarder(sender)).await?;
            channel.confirm_select(ConfirmSelectArguments::default()).await?;
            Ok(Session { connection, channel, events })
        });
        tokio::time::timeout(OPEN_TIMEOUT, opening).await.map_err(|_| timeout_error())?
    }

    async fn publish(&self, message: &Value) -> Result<(), Error> {
        let body = serde_json::to_vec(message).expect("a value has a JSON form");
        let properties = BasicProperties::default().with_persistence(true).finish();
        let to = BasicPublishArguments::new("", QUEUE).mandatory(true).finish();
        transcript::note(format_args!("basic.publish {message} to {QUEUE}, persistent, mandatory"));
        self.channel.basic_publish(properties, body, to).await
    }

    /// Dequeues and acknowledges the next message, if there is one.
    async fn get(&self) -> Result<Option<Value>, Error> {
        transcript::note(format_args!("basic.get {QUEUE}"));
        let channel = self.channel.clone();
        let response =
            run_uncancellable(
                async move { channel.basic_get(BasicGetArguments::new(QUEUE)).await },
            );
        let Some((delivery, _, body)) = response.await? else { return Ok(None) };
        transcript::note(format_args!("basic.ack {}", delivery.delivery_tag()));
        // The server does not respond to an acknowledgement. If this one is lost, the message is
        // delivered again.
        let _ =
            self.channel.basic_ack(BasicAckArguments::new(delivery.delivery_tag(), false)).await;
        let text = || Value::text(String::from_utf8_lossy(&body));
        Ok(Some(serde_json::from_slice(&body).unwrap_or_else(|_| text())))
    }
}

/// Waits for the outcome of publishing `message`.
///
/// Only `basic.return` proves that no queue has the message: see `process_routing_mandatory` in
/// RabbitMQ's `rabbit_channel.erl`. The server sends `basic.return` before the publisher confirm.
async fn await_publisher_confirm(
    events: &mut UnboundedReceiver<PublishEvent>,
    message: &Value,
) -> Result<Attempt, Error> {
    let closed = || Error::ChannelUseError("the server has closed the channel".into());
    let mut is_returned = false;
    loop {
        return Ok(match events.recv().await.ok_or_else(closed)? {
            PublishEvent::Returned => {
                is_returned = true;
                continue;
            }
            PublishEvent::Confirmed if is_returned => outcome_without_response(
                false,
                "the server could not route the message to the queue".into(),
            ),
            PublishEvent::Confirmed => Attempt::Done(message.clone()),
            // A nack is indeterminate, because the message may have been enqueued before the error
            // occurred.
            PublishEvent::Nacked => Attempt::Unsure("not confirmed (basic.nack)".into()),
        });
    }
}

/// Runs `request` in a separate task, so that it completes even if the caller is cancelled. The
/// `amqprs` library panics if it cannot deliver a response.
async fn run_uncancellable<T: Send + 'static>(
    request: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    let result = tokio::spawn(request).await;
    result.unwrap_or_else(|error| Err(Error::InternalChannelError(error.to_string())))
}

/// A server's asynchronous notification about a published message.
enum PublishEvent {
    Confirmed,
    Nacked,
    /// The message could not be routed to any queue.
    Returned,
}

struct EventForwarder(UnboundedSender<PublishEvent>);

impl EventForwarder {
    fn forward(&self, event: PublishEvent) {
        // The receiver is gone if the connection is being closed.
        let _ = self.0.send(event);
    }
}

#[async_trait]
impl ChannelCallback for EventForwarder {
    async fn close(&mut self, _: &Channel, why: CloseChannel) -> Result<(), Error> {
        // Returning an error closes the channel at once, which fails all pending requests.
        Err(Error::ChannelCloseError(why.to_string()))
    }

    async fn cancel(&mut self, _: &Channel, _: Cancel) -> Result<(), Error> {
        Ok(())
    }

    async fn flow(&mut self, _: &Channel, active: bool) -> Result<bool, Error> {
        Ok(active)
    }

    async fn publish_ack(&mut self, _: &Channel, _: Ack) {
        self.forward(PublishEvent::Confirmed);
    }

    async fn publish_nack(&mut self, _: &Channel, _: Nack) {
        self.forward(PublishEvent::Nacked);
    }

    async fn publish_return(&mut self, _: &Channel, _: Return, _: BasicProperties, _: Vec<u8>) {
        self.forward(PublishEvent::Returned);
    }
}

/// Returns the version that the server announces.
pub(super) async fn version(address: SocketAddr) -> Result<String, Error> {
    Ok(Session::open(address).await?.connection.server_properties().version().to_owned())
}

/// Creates the queue. Fails if the cluster is not ready yet.
pub(super) async fn declare_queue(address: SocketAddr, arguments: FieldTable) -> Result<(), Error> {
    let session = Session::open(address).await?;
    transcript::note_setup(format_args!("queue.declare {QUEUE}, durable, {arguments}"));
    let queue = QueueDeclareArguments::durable_client_named(QUEUE).arguments(arguments).finish();
    run_uncancellable(async move { session.channel.queue_declare(queue).await }).await.map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_publish_definitely_fails_only_on_basic_return() {
        for (events, expected) in [
            (vec![PublishEvent::Confirmed], "Ok(Done"),
            (vec![PublishEvent::Returned, PublishEvent::Confirmed], "Ok(Elsewhere"),
            (vec![PublishEvent::Nacked], "Ok(Unsure"),
            (vec![], "Err"),
        ] {
            let (sender, mut receiver) = unbounded_channel();
            assert!(events.into_iter().all(move |event| sender.send(event).is_ok()));
            let outcome =
                format!("{:?}", await_publisher_confirm(&mut receiver, &Value::Nil).await);
            assert!(outcome.starts_with(expected), "{outcome}");
        }
    }
}
