//! Requests to the addresses of a cluster, with retries.
//!
//! The requests accept any TLS certificate by default. A new node has no CA certificate yet, and an
//! old node must get a renewal even after all certificates have expired.
//!
//! Instead, messages are encrypted with a `Ticket`: a key that only the node and its cluster know.
//! A valid response proves the cluster's identity, and no secret is sent outside such a message.

use std::time::Duration;

use client::{ApiRequest, Client, ClientSettings, Reason, Reply};
use peering::{ADMIT, Ticket};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::time::{Instant, sleep};

/// Time limit of one request.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Time limit of the request that adds a Raft member, in which the leader connects to the new node.
const ADMIT_TIMEOUT: Duration = Duration::from_secs(45);
/// Pause after no address has answered.
const PAUSE: Duration = Duration::from_millis(500);
/// Maximum length of a server's error text that is passed on.
const ERROR_CHARS_MAX: usize = 400;

/// Reason why a request to a cluster has failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The cluster has refused the request, and all its nodes would do so.
    #[error("{0}")]
    Refused(String),
    /// The address does not lead to the cluster, but another address may.
    #[error("{0}")]
    Foreign(String),
    /// The request may succeed later. It may also have taken effect.
    #[error("{0}")]
    Temporary(String),
}

/// How long an operation waits for a cluster that is unreachable, sealed or not initialized.
pub struct Patience<'a> {
    /// Time after which no new attempt begins.
    pub limit: Duration,
    /// Callback that receives each new reason for waiting.
    pub on_wait: &'a (dyn Fn(&str) + Sync),
}

/// Sends a request without a token on a new connection, and returns the data of the response. With
/// `ca_pem`, the server's certificate must come from this authority.
pub async fn send(
    address: &str,
    ca_pem: Option<&str>,
    path: &str,
    body: Value,
) -> Result<Value, Failure> {
    let settings = ClientSettings {
        timeout: if path == ADMIT { ADMIT_TIMEOUT } else { TIMEOUT },
        max_retries: 0,
        tls_skip_verify: ca_pem.is_none(),
        ca_cert_pem: ca_pem.map(str::to_owned),
        ..ClientSettings::at(address)
    };
    let client = Client::from_settings(settings).map_err(|error| classify(address, &error))?;
    let reply = client.send(&ApiRequest::put(path, body)).await.and_then(Reply::check);
    Ok(reply.map_err(|error| classify(address, &error))?.data().cloned().unwrap_or_default())
}

/// Sends an encrypted request, and decrypts the response.
pub(crate) async fn exchange<T: DeserializeOwned>(
    address: &str,
    ca_pem: Option<&str>,
    ticket: &Ticket,
    path: &str,
    content: &impl Serialize,
) -> Result<T, Failure> {
    let request = ticket.request(path, content).map_err(|it| Failure::Refused(it.to_string()))?;
    let body = serde_json::to_value(&request).map_err(|it| Failure::Refused(it.to_string()))?;
    let data = send(address, ca_pem, path, body).await?;
    ticket.response(&request, &data).ok_or_else(|| unproven(address))
}

/// Returns the failure for a server whose response does not prove that it knows the key.
pub(crate) fn unproven(address: &str) -> Failure {
    Failure::Foreign(format!("{address} does not prove that it belongs to the cluster"))
}

/// Decides whether a failed request can be retried, needs another address, or is finally rejected.
pub(crate) fn classify(address: &str, error: &client::Error) -> Failure {
    let text = printable(&error.errors().join(", "));
    let at = |problem: &str| format!("{address}: {}", printable(problem));

    match (error, error.status().map(|status| status.as_u16())) {
        (client::Error::Transport { reason, .. }, _) => Failure::Temporary(at(reason)),
        (_, None) => Failure::Foreign(at(&error.to_string())),
        (_, Some(400)) if error.reason() == Reason::OtherCluster => {
            Failure::Foreign(format!("{address} belongs to another cluster"))
        }
        (_, Some(400)) if error.reason() == Reason::StaleChallenge => Failure::Temporary(at(&text)),
        (_, Some(400)) if !text.is_empty() => Failure::Refused(text),
        (_, Some(503)) if error.reason() == Reason::Sealed => {
            Failure::Temporary(format!("{address} is sealed or not initialized"))
        }
        (_, Some(status @ (408 | 409 | 429 | 500..))) => {
            Failure::Temporary(at(format!("status {status} {text}").trim_end()))
        }
        (_, Some(status)) => Failure::Foreign(format!(
            "{address} is no Strongroom server that enrolls nodes (status {status})"
        )),
    }
}

/// Shortens a text of an unverified server, and removes the characters that control a terminal.
fn printable(text: &str) -> String {
    let visible = |c: char| if c.is_ascii_graphic() { c } else { ' ' };
    text.chars().take(ERROR_CHARS_MAX).map(visible).collect()
}

/// Tries each address once, until one succeeds or the cluster refuses. Returns this address, too.
pub(crate) async fn first_answer<'a, T, F>(
    addresses: &'a [String],
    attempt: &impl Fn(&'a str) -> F,
) -> Result<(&'a str, T), Failure>
where
    F: Future<Output = Result<T, Failure>>,
{
    let mut reasons = Vec::new();
    let mut is_temporary = false;
    for address in addresses.iter().map(String::as_str) {
        match attempt(address).await {
            Ok(answer) => return Ok((address, answer)),
            Err(refused @ Failure::Refused(_)) => return Err(refused),
            Err(failure) => {
                is_temporary |= matches!(failure, Failure::Temporary(_));
                reasons.push(failure.to_string());
            }
        }
    }

    let reasons = reasons.join(", ");
    Err(match is_temporary {
        true => Failure::Temporary(reasons),
        false => Failure::Foreign(format!(
            "{reasons}; check the address, or create a new join token on the right cluster"
        )),
    })
}

impl Patience<'_> {
    /// Repeats [`first_answer`] as long as its failure is temporary and the time limit allows.
    pub(crate) async fn persist<'a, T, F>(
        &self,
        addresses: &'a [String],
        attempt: impl Fn(&'a str) -> F,
    ) -> Result<(&'a str, T), Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let start = Instant::now();
        let mut reported = String::new();
        loop {
            let reason = match first_answer(addresses, &attempt).await {
                Err(Failure::Temporary(reason)) => reason,
                result => return result,
            };
            if start.elapsed() >= self.limit {
                return Err(Failure::Temporary(format!(
                    "no active node of the cluster answers ({reason}); check that the cluster is \
                     unsealed and that this machine reaches its API port, and repeat the command"
                )));
            }

            if reason != reported {
                (self.on_wait)(&reason);
                reported = reason;
            }
            sleep(PAUSE).await;
        }
    }
}
