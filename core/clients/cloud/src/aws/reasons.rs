//! Explains why the AWS SDK has found no credentials.

use std::{error::Error as StdError, iter::successors};

use aws_config::meta::ProviderChainError;
use aws_credential_types::provider::error::CredentialsError;
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_types::error::ErrorMetadata;

use crate::reason;

/// Starts of the messages of errors that only wrap their cause, and whose types are generic or private.
const WRAPPERS: [&str; 5] = [
    "client error (",
    "dispatch failure",
    "non-recoverable identity",
    "service error",
    "unhandled error",
];
/// Maximum number of nested errors that are read.
const DEPTH_MAX: usize = 32;

/// Returns one line with the reason why a source of credentials has failed. If no source has
/// credentials, the line has the name and the reason of each.
pub fn credentials_failure(error: &(dyn StdError + 'static)) -> String {
    let mut parts: Vec<String> = Vec::new();

    for cause in successors(Some(error), |&error| error.source()).take(DEPTH_MAX) {
        let text = describe(cause);
        let is_repeated = parts.last().is_some_and(|last| last.contains(&text));
        if !is_repeated && !is_wrapper(cause, &text) {
            parts.push(text);
        }
    }

    // The explanation of a failed TLS handshake has a remedy, which the innermost error lacks.
    if let Some(explanation) = tls::explain(error) {
        parts.pop();
        parts.push(explanation);
    }
    parts.join(": ")
}

/// Returns the code and the first line of the message of an error response. If a signature is
/// wrong, the other lines contain the session token.
pub fn summary(response: &ErrorMetadata) -> Option<String> {
    let parts = [response.code(), response.message()].into_iter().flatten().map(reason);
    let parts: Vec<String> = parts.filter(|part| !part.is_empty()).collect();
    (!parts.is_empty()).then(|| parts.join(": "))
}

/// Returns the message of an error without those of its causes.
fn describe(error: &(dyn StdError + 'static)) -> String {
    if let Some(chain) = error.downcast_ref::<ProviderChainError<CredentialsError>>() {
        let sources = chain.attempts().iter();
        let reasons =
            sources.map(|it| format!("{}: {}", it.name(), credentials_failure(it.error())));
        return reasons.collect::<Vec<_>>().join("; ");
    }
    if let Some(response) = error.downcast_ref::<ErrorMetadata>() {
        return summary(response).unwrap_or_else(|| "AWS gave no reason".to_owned());
    }

    // The SDK appends the URL of a container's credentials, whose path is secret.
    let text = error.to_string();
    if let Some((start, _url)) = text.split_once("): ")
        && start.contains(" URI for ECS provider (")
    {
        return reason(&format!("{start})"));
    }

    // The SDK appends the whole response of the metadata service.
    reason(text.split(" Response {").next().unwrap_or_default())
}

/// Reports whether an error with this `text` adds nothing to its cause.
fn is_wrapper(error: &(dyn StdError + 'static), text: &str) -> bool {
    let is_vague = error.is::<CredentialsError>()
        || error.is::<ConnectorError>()
        || WRAPPERS.iter().any(|start| text.starts_with(start));
    is_vague && error.source().is_some()
}
