//! Clients of RabbitMQ. Each client speaks AMQP to the server on its node, which forwards requests
//! to other nodes as needed.
//!
//! An `enqueue` succeeds only when the server has confirmed the message. A dequeued message is
//! acknowledged after it is received. Until then it belongs to the connection, and is requeued if
//! the connection closes. A `dequeue` without a response has therefore removed nothing, and can be
//! retried.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use amqprs::callbacks::ChannelCallback;
use amqprs::channel::{
    BasicAckArguments, BasicConsumeArguments, BasicGetArguments, BasicNackArguments,
    BasicPublishArguments, BasicQosArguments, BasicRejectArguments, Channel,
    ConfirmSelectArguments, QueueBindArguments, QueueDeclareArguments, QueueDeleteArguments,
    QueuePurgeArguments, QueueUnbindArguments,
};
use amqprs::connection::{Connection as Amqp, OpenConnectionArguments};
use amqprs::error::Error;
use amqprs::{Ack, BasicProperties, Cancel, CloseChannel, FieldTable, Nack, Return};
use async_trait::async_trait;
use parking_lot::Mutex;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::client::{Endpoint, Endpoints, outcome_without_response};
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::operation::Operation;
use rashomon_harness::system::BoxFuture;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::{QUEUE, status};
use crate::client::pending_connections::PendingConnections;
use crate::settings::stress_settings;
use crate::settings::stress_settings::Padding;

/// Time for which an operation waits for a connection to one server.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Overall timeout for opening a connection.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which the `drain` operation polls for messages that are being requeued.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time for which a consumer waits for a message.
const CONSUME_TIMEOUT: Duration = Duration::from_millis(50);

/// The exchanges through which varied clients publish. The first is the default exchange.
const EXCHANGES: [&str; 5] = ["", "amq.direct", "amq.fanout", "amq.topic", "amq.headers"];

/// The ways in which varied clients dequeue a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Dequeue {
    Get,
    /// Returns one message to the queue with `basic.nack`, and then gets one.
    NackFirst,
    /// Returns one message to the queue with `basic.reject`, and then gets one.
    RejectFirst,
    /// Subscribes on a new channel with this prefetch count. Closing the channel requeues all
    /// messages but the first.
    Consume(u16),
}

const DEQUEUES: [Dequeue; 5] = [
    Dequeue::Get,
    Dequeue::NackFirst,
    Dequeue::RejectFirst,
    Dequeue::Consume(1),
    Dequeue::Consume(20),
];

/// The settings of a client.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientOptions {
    /// Whether the client waits for publisher confirms.
    pub(super) confirms: bool,
    /// Whether the client chooses at random between equivalent requests.
    pub(super) is_varied: bool,
    pub(super) padding: Padding,
}

/// The messages that `drain` operations have removed from the queue but not yet returned, shared by
/// all clients. If a drain times out, the next drain returns its messages.
pub(super) type DrainedMessages = Arc<Mutex<Vec<Value>>>;

/// A client's connection state.
pub(super) struct RabbitConnection {
    options: ClientOptions,
    rng: ChaCha8Rng,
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
                Err(_) => ErrorCode::Timeout.into(),
            };
            // Closing the connection requeues its unacknowledged messages.
            self.session = None;
            outcome_without_response(self.is_sent, why)
        })
    }
}

impl RabbitConnection {
    pub(super) fn new(
        options: ClientOptions,
        endpoints: &Endpoints,
        drained: &DrainedMessages,
    ) -> Self {
        let (endpoints, drained) = (endpoints.clone(), drained.clone());
        RabbitConnection {
            options,
            rng: stress_settings::rng(),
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
        let (options, rng) = (self.options, &mut self.rng);
        match &*operation.f {
            "enqueue" => {
                let exchange = EXCHANGES.choose(rng).filter(|_| options.is_varied).unwrap_or(&"");
                if !exchange.is_empty() {
                    session.bind(exchange, rng.random_ratio(1, 8)).await?;
                }
                let priority = options.is_varied.then(|| rng.random_range(0..10));
                self.is_sent = true;
                session.publish(&operation.value, options.padding, exchange, priority).await?;
                match options.confirms {
                    true => await_publisher_confirm(&mut session.events, &operation.value).await,
                    false => Ok(Attempt::Done(operation.value.clone())),
                }
            }
            "dequeue" => {
                let way = DEQUEUES.choose(rng).filter(|_| options.is_varied);
                let message = session.dequeue(way.copied().unwrap_or(Dequeue::Get)).await?;
                Ok(Attempt::Done(message.unwrap_or(Value::Nil)))
            }
            "drain" => {
                drain(session, &self.endpoints, &self.drained).await?;
                let mut drained = self.drained.lock();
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
        while let Some(message) = session.dequeue(Dequeue::Get).await? {
            drained.lock().push(message);
        }
        if status::is_empty(endpoints).await {
            return Ok(());
        }
        tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
    }
}

fn timeout_error() -> Error {
    Error::ConnectionOpenError(ErrorCode::Timeout.into())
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

    /// Binds the queue to `exchange`. If `unbinds_first`, the binding is briefly missing, and the
    /// server returns the messages that other clients publish meanwhile.
    async fn bind(&self, exchange: &'static str, unbinds_first: bool) -> Result<(), Error> {
        let request = if unbinds_first { "queue.unbind and queue.bind" } else { "queue.bind" };
        transcript::note(format_args!("{request} {QUEUE} to {exchange}"));
        let channel = self.channel.clone();
        run_uncancellable(async move {
            if unbinds_first {
                channel.queue_unbind(QueueUnbindArguments::new(QUEUE, exchange, QUEUE)).await?;
            }
            channel.queue_bind(QueueBindArguments::new(QUEUE, exchange, QUEUE)).await
        })
        .await
    }

    async fn publish(
        &self,
        message: &Value,
        padding: Padding,
        exchange: &str,
        priority: Option<u8>,
    ) -> Result<(), Error> {
        let body = serde_json::to_vec(message).expect("a value has a JSON form");
        let mut properties = BasicProperties::default().with_persistence(true).finish();
        let mut route =
            if exchange.is_empty() { String::new() } else { format!(", through {exchange}") };
        if let Some(priority) = priority {
            properties.with_priority(priority);
            route += &format!(", priority {priority}");
        }
        let to = BasicPublishArguments::new(exchange, QUEUE).mandatory(true).finish();
        transcript::note(format_args!(
            "basic.publish {message} to {QUEUE}, persistent, mandatory{route}"
        ));
        self.channel.basic_publish(properties, padding.apply(&body), to).await
    }

    /// Returns the delivery tag and the body of the next message, if there is one.
    async fn get(&self) -> Result<Option<(u64, Vec<u8>)>, Error> {
        transcript::note(format_args!("basic.get {QUEUE}"));
        let channel = self.channel.clone();
        let get = async move { channel.basic_get(BasicGetArguments::new(QUEUE)).await };
        Ok(run_uncancellable(get).await?.map(|(delivery, _, body)| (delivery.delivery_tag(), body)))
    }

    /// Like [`Self::get`], through a consumer on a new channel, which is also returned.
    async fn consume(&self, prefetch: u16) -> Result<(Channel, Option<(u64, Vec<u8>)>), Error> {
        transcript::note(format_args!(
            "basic.consume {QUEUE} on a new channel, prefetch {prefetch}"
        ));
        let connection = self.connection.clone();
        run_uncancellable(async move {
            let channel = connection.open_channel(None).await?;
            channel.basic_qos(BasicQosArguments::new(0, prefetch, false)).await?;
            let (_, mut messages) =
                channel.basic_consume_rx(BasicConsumeArguments::new(QUEUE, "")).await?;
            let first = tokio::time::timeout(CONSUME_TIMEOUT, messages.recv()).await.ok().flatten();
            // `amqprs` needs a receiver for later deliveries, until the channel is closed.
            tokio::spawn(async move { while messages.recv().await.is_some() {} });
            Ok((channel, first.and_then(|it| Some((it.deliver?.delivery_tag(), it.content?)))))
        })
        .await
    }

    /// Dequeues and acknowledges the next message, if there is one. Nothing may be awaited after the
    /// acknowledgement, because a timeout would then lose the message.
    async fn dequeue(&self, way: Dequeue) -> Result<Option<Value>, Error> {
        if matches!(way, Dequeue::NackFirst | Dequeue::RejectFirst)
            && let Some((tag, _)) = self.get().await?
        {
            if way == Dequeue::NackFirst {
                transcript::note(format_args!("basic.nack {tag}, multiple, requeue"));
                self.channel.basic_nack(BasicNackArguments::new(tag, true, true)).await?;
            } else {
                transcript::note(format_args!("basic.reject {tag}, requeue"));
                self.channel.basic_reject(BasicRejectArguments::new(tag, true)).await?;
            }
        }
        let (channel, delivery) = match way {
            Dequeue::Consume(prefetch) => self.consume(prefetch).await?,
            _ => (self.channel.clone(), self.get().await?),
        };
        let Some((tag, body)) = delivery else { return Ok(None) };
        transcript::note(format_args!("basic.ack {tag}"));
        // The server does not respond to an acknowledgement. If this one is lost, the message is
        // delivered again.
        let _ = channel.basic_ack(BasicAckArguments::new(tag, false)).await;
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

/// The requests that race on queues which no workload uses.
pub(super) const SCRATCH_REQUESTS: [&str; 6] =
    ["declare", "delete", "purge", "publish", "get", "consume"];

/// Sends one of [`SCRATCH_REQUESTS`] for the scratch queue `number`, on a new connection.
pub(super) async fn use_scratch_queue(
    request: &'static str,
    number: u64,
    address: SocketAddr,
    is_mirrored: bool,
) -> Result<(), Error> {
    let (session, queue) = (Session::open(address).await?, format!("scratch-{number}"));
    transcript::note(format_args!("{request} {queue}"));
    run_uncancellable(async move {
        // Move the whole session into the task, so that its connection stays open.
        let (session, mut arguments) = (session, FieldTable::new());
        let channel = &session.channel;
        match request {
            "declare" => {
                let kind = if is_mirrored { "classic" } else { "quorum" };
                arguments.insert("x-queue-type".try_into().expect("a short name"), kind.into());
                let mut declare = QueueDeclareArguments::durable_client_named(&queue);
                channel.queue_declare(declare.arguments(arguments).finish()).await.map(drop)
            }
            "delete" => channel.queue_delete(QueueDeleteArguments::new(&queue)).await.map(drop),
            "purge" => channel.queue_purge(QueuePurgeArguments::new(&queue)).await.map(drop),
            "publish" => {
                let to = BasicPublishArguments::new("", &queue);
                channel.basic_publish(BasicProperties::default(), b"0".into(), to).await
            }
            "get" => channel.basic_get(BasicGetArguments::new(&queue)).await.map(drop),
            _ => channel.basic_consume_rx(BasicConsumeArguments::new(&queue, "")).await.map(drop),
        }
    })
    .await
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
