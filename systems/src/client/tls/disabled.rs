//! Stands in for the module `tls` in a build without that feature. No value of these types exists.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::client::tls_failure::SendError;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Credentials {}

impl Credentials {
    pub(crate) fn new(
        _: Option<&[u8]>,
        _: Option<[Vec<u8>; 2]>,
        _: bool,
    ) -> Result<Self, (&'static str, String)> {
        Err(("ca", "needs the feature `tls`".into()))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Connector(Arc<Credentials>);

impl Connector {
    pub(crate) fn new(credentials: Arc<Credentials>, _: String) -> Self {
        Connector(credentials)
    }

    pub(crate) async fn check(&self, _: SocketAddr) -> Result<(), String> {
        match *self.0 {}
    }
}

#[derive(Clone, Debug)]
pub(crate) struct HttpsClient(Connector);

impl HttpsClient {
    pub(crate) fn new(tls: Connector, _: Duration, _: Duration) -> Self {
        HttpsClient(tls)
    }

    pub(crate) async fn send(&self, _: reqwest::Request) -> Result<reqwest::Response, SendError> {
        match *self.0.0 {}
    }
}

pub(crate) enum Authority {}

impl Authority {
    pub(crate) fn new() -> Result<Self, String> {
        Err("`issue` needs the feature `tls`".into())
    }

    pub(crate) fn certificate(&self) -> Vec<u8> {
        match *self {}
    }

    pub(crate) fn issue(&self, _: &str, _: Vec<String>) -> Result<[Vec<u8>; 2], String> {
        match *self {}
    }
}

pub(crate) fn explain(_: &(dyn Error + 'static)) -> Option<String> {
    None
}
