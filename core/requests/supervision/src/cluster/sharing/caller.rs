//! Carries a question to the cluster port of another node, over a connection of its own.

use std::time::Duration;

use ::cluster::{Channel, ClusterSecret, ConnectError, connect};
use async_trait::async_trait;
use bytes::Bytes;
use http::{Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};

/// Path of the questions on the cluster port, with the version of their format.
pub const INQUIRY_PATH: &str = "/inquiry/1";
/// Maximum size of a question, and of an answer.
pub const INQUIRY_BYTES_MAX: usize = 4 << 10;
/// Time limit for connecting, which takes three round trips.
const CONNECT_MAX: Duration = Duration::from_secs(10);

/// The reason why a node has not answered. The texts name the setting to check.
#[derive(Debug)]
pub enum NoAnswer {
    /// No unsealed node of this cluster accepts connections at the address.
    Refused(String),
    /// The node may still be running.
    Silent(String),
    /// An unsealed node of this cluster runs at the address, but rejects the question.
    Rejected(String),
}

/// The way to the cluster ports of other nodes.
#[async_trait]
pub trait NodeCaller: Send + Sync {
    /// Passes a question to the node with this `cluster_addr`, and returns its answer.
    async fn call(
        &self,
        address: &str,
        secret: ClusterSecret,
        question: Bytes,
    ) -> Result<Bytes, NoAnswer>;
}

/// Reaches other nodes over the network.
pub struct NetworkCaller;

#[async_trait]
impl NodeCaller for NetworkCaller {
    async fn call(
        &self,
        address: &str,
        secret: ClusterSecret,
        question: Bytes,
    ) -> Result<Bytes, NoAnswer> {
        let address = address.trim_start_matches("https://");
        let stream = connect(address, &secret, CONNECT_MAX).await?;
        let channel = Channel::on_stream(stream).await?;

        let mut request = Request::new(Full::new(question));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = Uri::from_static(INQUIRY_PATH);
        let response = channel.send(request).await;
        let response = response.map_err(|error| NoAnswer::Silent(error.to_string()))?;

        match response.status() {
            StatusCode::OK => {
                let body = Limited::new(response.into_body(), INQUIRY_BYTES_MAX).collect().await;
                Ok(body.map_err(|error| NoAnswer::Silent(error.to_string()))?.to_bytes())
            }
            status => Err(NoAnswer::Rejected(format!(
                "{address} answered with status {status}; check its release and its log"
            ))),
        }
    }
}

impl From<ConnectError> for NoAnswer {
    fn from(error: ConnectError) -> Self {
        match error {
            ConnectError::Timeout { .. } => Self::Silent(error.to_string()),
            _ => Self::Refused(error.to_string()),
        }
    }
}
