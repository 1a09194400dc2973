//! The exchange of messages that makes up one operation. Most operations need a single request and
//! response.

use std::time::Duration;

use rashomon_harness::operation::{Operation, Outcome};
use serde_json::Value as Json;

use super::kafka::KafkaClient;
use super::{NoResponse, RpcClient};
use crate::maelstrom::network::Router;
use crate::maelstrom::protocol::Protocol;

/// The client's next step in the request-response exchange of an operation.
#[derive(Debug, PartialEq)]
pub(crate) enum ClientStep {
    /// Send this request.
    Send(Json),
    /// The operation is complete.
    Complete(Outcome),
}

/// The client side of a workload's protocol. It may keep state between operations.
pub(crate) trait ClientProtocol: Send {
    /// Starts an operation.
    fn begin(&mut self, operation: &Operation) -> ClientStep;

    /// Handles a node's response.
    ///
    /// # Errors
    /// When the response is invalid. The message describes the expected response.
    fn on_response(&mut self, operation: &Operation, response: &Json)
    -> Result<ClientStep, String>;
}

impl ClientProtocol for Protocol {
    fn begin(&mut self, operation: &Operation) -> ClientStep {
        ClientStep::Send(self.request(operation))
    }

    fn on_response(
        &mut self,
        operation: &Operation,
        response: &Json,
    ) -> Result<ClientStep, String> {
        self.parse_response(operation, response).map(ClientStep::Complete)
    }
}

/// A client session, which performs operations at nodes.
pub(crate) struct Session {
    caller: RpcClient,
    protocol: Protocol,
    exchange: Box<dyn ClientProtocol>,
    /// A warning for the latest response, if Rashomon accepted it but Maelstrom would reject it.
    pub(crate) warning: Option<String>,
}

impl Session {
    pub(crate) fn new(router: &Router, protocol: Protocol) -> Self {
        Session {
            caller: RpcClient::new(router),
            protocol,
            exchange: client_protocol_for(protocol),
            warning: None,
        }
    }

    /// Resets the client's state.
    pub(crate) fn renew(&mut self) {
        self.exchange = client_protocol_for(self.protocol);
    }

    /// Performs an operation at `node`. `timeout` applies to each request. The inner error
    /// describes an invalid response.
    pub(crate) async fn perform(
        &mut self,
        node: &str,
        operation: &Operation,
        timeout: Duration,
    ) -> Result<Result<Outcome, String>, NoResponse> {
        let mut step = self.exchange.begin(operation);
        loop {
            let request = match step {
                ClientStep::Send(request) => request,
                ClientStep::Complete(outcome) => return Ok(Ok(outcome)),
            };
            let response = self.caller.call(node, request, timeout).await?;
            step = match self.exchange.on_response(operation, &response) {
                Ok(step) => step,
                Err(error) => return Ok(Err(error)),
            };
            if let Some(warning) = self.protocol.unexpected_field(&response) {
                self.warning = Some(warning);
            }
        }
    }
}

fn client_protocol_for(protocol: Protocol) -> Box<dyn ClientProtocol> {
    match protocol {
        Protocol::Kafka => Box::new(KafkaClient::default()),
        protocol => Box::new(protocol),
    }
}
