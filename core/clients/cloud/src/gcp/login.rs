//! Gets access tokens with Google's library, and recovers from its failures.
//!
//! After a failure, the library waits ten seconds or gives up for good, and its requests have no
//! time limit. So credentials are kept only while they return a token.

use std::{
    error::Error as StdError,
    io,
    iter::successors,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use google_cloud_auth::{
    credentials::{CacheableResource, Credentials},
    errors::CredentialsError,
};
use http::{Extensions, HeaderMap};
use plugin_api::{Error, ErrorKind, Result};
use tokio::{sync::Mutex, task::JoinSet};
use watched::Watched;

use super::CredentialSettings;

/// Predictions that the library appends to its messages. They are removed, because the next call
/// always tries again.
const RETRY_PREDICTIONS: [&str; 2] =
    ["but future attempts may succeed", "and future attempts will not succeed"];

/// The source of a provider's access tokens.
pub struct Login {
    settings: CredentialSettings,
    changes: Watched<()>,
    current: Mutex<Option<Working>>,
    is_rejected: AtomicBool,
}

/// Credentials that have returned a token. They renew the token before it expires.
struct Working {
    credentials: Credentials,
    /// Version of the file from which they were read.
    version: u64,
}

impl Login {
    /// Creates the source. Sends no request.
    pub fn new(settings: CredentialSettings) -> Self {
        let changes = settings.changes();
        Self { settings, changes, current: Mutex::default(), is_rejected: AtomicBool::new(false) }
    }

    /// Returns the headers that authenticate a request. After an error or a cancellation, the next
    /// call reads the credentials again.
    pub async fn headers(&self) -> Result<HeaderMap> {
        let mut current = self.current.lock().await;
        let version = self.changes.version();
        let is_rejected = self.is_rejected.swap(false, Relaxed);
        // The credentials are taken out, and put back only after a success.
        let kept = current.take().filter(|working| working.version == version && !is_rejected);

        // The library panics in some cases, so it runs in a task. Dropping the set ends the task.
        let mut task = JoinSet::new();
        task.spawn(authenticate(self.settings.clone(), kept.map(|working| working.credentials)));
        let result = task.join_next().await.and_then(|joined| joined.ok()).unwrap_or_else(|| {
            Err(refusal(
                "Google's library has failed; check the clock, and that the package \
                 ca-certificates is installed",
            ))
        });

        let (credentials, headers) = result.map_err(|error| {
            let message =
                format!("no access token for {}: {}", self.settings.name(), error.message);
            Error { message, ..error }
        })?;
        *current = Some(Working { credentials, version });
        Ok(headers)
    }

    /// Drops the access token, because the service has refused it.
    pub fn forget(&self) {
        self.is_rejected.store(true, Relaxed);
    }
}

/// Returns credentials and their headers. Uses `current`, or else reads the credentials again.
async fn authenticate(
    settings: CredentialSettings,
    current: Option<Credentials>,
) -> Result<(Credentials, HeaderMap)> {
    let credentials = current.map_or_else(|| settings.start(), Ok).map_err(refusal)?;
    match credentials.headers(Extensions::new()).await.map_err(|error| convert(&error))? {
        CacheableResource::New { data, .. } => Ok((credentials, data)),
        CacheableResource::NotModified => Err(refusal("Google's library has returned no token")),
    }
}

/// Returns the error for credentials that do not work. An agent may be replacing their files.
fn refusal(message: impl Into<String>) -> Error {
    Error { retryable: true, ..Error::new(ErrorKind::Unauthenticated, message) }
}

/// Converts an error of the library, with its innermost causes as the message.
fn convert(error: &CredentialsError) -> Error {
    let first: &(dyn StdError + 'static) = error;
    let chain: Vec<_> = successors(Some(first), |&error| error.source()).collect();
    // The outer errors only say that the attempts have failed.
    let inner = chain.iter().rev().find(|error| error.is::<CredentialsError>()).unwrap_or(&first);
    let root = chain.last().unwrap_or(&first);

    let mut message = describe(*inner);
    if !root.is::<CredentialsError>() {
        message = format!("{message}: {}", tls::explain(first).unwrap_or_else(|| describe(*root)));
    }

    match error.is_transient() {
        true if root.is::<io::Error>() => Error::new(ErrorKind::Unavailable, message),
        // `maybe_applied` tells the server that the service has answered, so that it does not retry
        // quickly.
        true => Error::new(ErrorKind::Unavailable, message).maybe_applied(),
        false => refusal(message),
    }
}

fn describe(error: &dyn StdError) -> String {
    let text =
        RETRY_PREDICTIONS.iter().fold(error.to_string(), |text, outlook| text.replace(outlook, ""));
    outbound::excerpt(&text)
}
