//! Sends HTTP requests over TLS.
//!
//! reqwest's own TLS is not used. It cannot separate a server's name from its address, and enabling
//! it would make every other client in the process need a crypto provider and root certificates.

use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rashomon_harness::internal::run::live::with_causes;
use rashomon_harness::system::BoxFuture;
use rashomon_nemesis::internal::os::shortage::Shortage;
use reqwest::{Body, Request, Response};
use tokio::net::TcpStream;
use tower_service::Service;

use super::{Connector, Stream, explain};
use crate::client::tls_failure::SendError;

/// A pool of connections to the server that has one name.
#[derive(Clone, Debug)]
pub(crate) struct HttpsClient(Client<HttpsConnector, Body>);

impl HttpsClient {
    /// Creates a client with timeouts for opening a TCP connection and for the handshake.
    pub(crate) fn new(tls: Connector, connect: Duration, handshake: Duration) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(connect));
        let mut builder = Client::builder(TokioExecutor::new());
        let builder = builder.pool_timer(TokioTimer::new());
        HttpsClient(builder.build(HttpsConnector { tcp, tls, handshake }))
    }

    /// Sends `request` to the host and port of its URL.
    pub(crate) async fn send(&self, request: Request) -> Result<Response, SendError> {
        let request =
            request.try_into().map_err(|error| SendError::NotSent(with_causes(&error)))?;
        let response =
            self.0.request(request).await.inspect_err(Shortage::note).map_err(|error| {
                let why = explain(&error);
                if !error.is_connect() {
                    return SendError::Interrupted(why.unwrap_or_else(|| with_causes(&error)));
                }
                let causes =
                    std::iter::successors(Some(&error as &dyn std::error::Error), |cause| {
                        (*cause).source()
                    });
                let kind =
                    causes.clone().find_map(|cause| cause.downcast_ref()).map(io::Error::kind);
                let why = why.or(causes.last().map(ToString::to_string)).unwrap_or_default();
                match kind {
                    Some(io::ErrorKind::NotConnected) => SendError::NotConnected(why),
                    _ => SendError::NotSent(why),
                }
            })?;
        Ok(response.map(Body::wrap).into())
    }
}

#[derive(Clone, Debug)]
struct HttpsConnector {
    tcp: HttpConnector,
    tls: Connector,
    /// Timeout of the handshake.
    handshake: Duration,
}

impl<Uri> Service<Uri> for HttpsConnector
where
    HttpConnector: Service<Uri, Response = TokioIo<TcpStream>, Future: Send + 'static>,
    <HttpConnector as Service<Uri>>::Error: std::error::Error + Send + Sync + 'static,
{
    type Response = TokioIo<Stream<TcpStream>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.tcp.poll_ready(context).map_err(io::Error::other)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let (connecting, tls, limit) = (self.tcp.call(uri), self.tls.clone(), self.handshake);
        Box::pin(async move {
            let not_connected = |error| io::Error::new(io::ErrorKind::NotConnected, error);
            let stream = connecting.await.map_err(not_connected)?.into_inner();
            match tokio::time::timeout(limit, tls.handshake(stream)).await {
                Ok(Ok(stream)) => Ok(TokioIo::new(stream)),
                Ok(Err(error)) if explain(&error).is_some() => Err(error),
                Ok(Err(error)) => Err(io::Error::other(format!("no TLS handshake: {error}"))),
                Err(_) => Err(io::Error::other("no TLS handshake: timeout")),
            }
        })
    }
}

impl Connection for Stream<TcpStream> {
    fn connected(&self) -> Connected {
        self.0.get_ref().0.connected()
    }
}
