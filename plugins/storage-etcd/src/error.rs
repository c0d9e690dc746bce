//! Conversion of etcd errors. It also decides whether a failed request can be sent to another
//! member.
//!
//! Only its message shows that a gRPC status is from etcd. A proxy can send any code, and the gRPC
//! library derives codes from HTTP statuses and from reset streams.

use etcd_client::Error as ClientError;
use plugin_api::{Error, ErrorKind};
use tonic::{ConnectError, Status};

/// Message of etcd for a lease that has expired or was revoked.
const LEASE_MISSING: &str = "requested lease not found";
/// Starts of the messages with which the gRPC libraries of etcd and of this client refuse a request.
const REQUEST_TOO_LARGE: [&str; 2] =
    ["grpc: received message larger than max", "Error, encoded message length too large"];
/// Start of the message with which the gRPC library of this client refuses a response.
const RESPONSE_TOO_LARGE: &str = "Error, decoded message length too large";

/// A failed etcd request.
#[derive(Debug)]
pub(crate) struct Failure {
    /// Error for the caller. `maybe_applied` is set unless etcd certainly did nothing.
    pub(crate) error: Error,
    pub(crate) retry: Retry,
}

/// Whether a failed etcd request can be retried, and on which member.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Retry {
    /// The request is not retried, because every etcd member would refuse it.
    Never,
    /// The request is retried on another etcd member, because this one cannot serve requests at
    /// present.
    OtherMember,
    /// The request is retried on another etcd member, or on the same member over a new connection.
    NewConnection,
    /// The request is retried on all etcd members for a while, because they elect a leader.
    AfterElection,
}

impl Failure {
    /// Returns the failure of a request that etcd certainly did not carry out.
    pub(crate) fn not_applied(kind: ErrorKind, message: impl Into<String>, retry: Retry) -> Self {
        Self { error: Error::new(kind, message), retry }
    }

    /// Creates the error for a request that etcd may have carried out.
    fn outcome_unknown(message: String, retry: Retry) -> Self {
        Self { error: Error::new(ErrorKind::Unavailable, message).maybe_applied(), retry }
    }

    /// Changes a `config_invalid` error to `unavailable` for etcd connections made after the
    /// provider was opened. A TLS file may have become invalid, but only `open` may return
    /// `config_invalid`.
    pub(crate) fn after_opening(mut self) -> Self {
        if self.error.kind == ErrorKind::ConfigInvalid {
            self.error.kind = ErrorKind::Unavailable;
        }
        self
    }

    /// Marks the failure of a request whose outcome does not matter, such as a read.
    pub(crate) fn without_effect(mut self) -> Self {
        self.error.maybe_applied = false;
        self
    }

    /// Returns the failure of a request that was never sent.
    pub(crate) fn unsent() -> Self {
        let message = "no etcd member accepted the request in time";
        Self::not_applied(ErrorKind::Timeout, message, Retry::OtherMember)
    }

    pub(crate) fn connect_timeout(url: &str) -> Self {
        let message =
            format!("cannot connect to etcd at {url} in time; check that this member runs");
        Self::not_applied(ErrorKind::Timeout, message, Retry::OtherMember)
    }

    /// Creates the error for a request that etcd did not answer in time.
    pub(crate) fn timeout(url: &str, retry: Retry) -> Self {
        let message = format!("etcd at {url} did not respond in time");
        Self { error: Error::new(ErrorKind::Timeout, message).maybe_applied(), retry }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        match &error {
            ClientError::GRpcStatus(status) => from_status(status),
            // The library returns these two before it connects.
            ClientError::InvalidUri(_) | ClientError::TransportError(_) => {
                let message =
                    format!("the connection settings are invalid: {}", describe_causes(&error));
                Self::not_applied(ErrorKind::ConfigInvalid, message, Retry::Never)
            }
            _ => Self::outcome_unknown(
                format!("a request to etcd failed: {error}"),
                Retry::NewConnection,
            ),
        }
    }
}

/// Returns the error for an etcd cluster that has no space left.
pub(crate) fn full() -> Error {
    let message = "etcd has no space left; compact and defragment it or raise its \
                   --quota-backend-bytes, and then disarm the alarm NOSPACE";
    Error::new(ErrorKind::Full, message)
}

/// Reports whether a request failed because its lease has expired or was revoked.
pub(crate) fn is_lease_missing(error: &ClientError) -> bool {
    match error {
        ClientError::GRpcStatus(status) => etcd_message(status) == Some(LEASE_MISSING),
        ClientError::LeaseKeepAliveError(message) => message == "lease not found",
        _ => false,
    }
}

/// Reports whether etcd refused a request because the user lacks a role or a permission.
pub(crate) fn is_permission_denied(error: &ClientError) -> bool {
    let ClientError::GRpcStatus(status) = error else { return false };
    etcd_message(status) == Some("permission denied")
}

/// Reports whether a login failed because etcd does not use authentication.
pub(crate) fn is_authentication_off(error: &ClientError) -> bool {
    let ClientError::GRpcStatus(status) = error else { return false };
    etcd_message(status) == Some("authentication is not enabled")
}

/// Returns the message of a status without its prefix, if the status is from etcd.
fn etcd_message(status: &Status) -> Option<&str> {
    status.message().strip_prefix("etcdserver: ")
}

/// Converts a gRPC status, which comes from etcd, from a proxy, or from the connection.
fn from_status(status: &Status) -> Failure {
    if let Some(message) = etcd_message(status) {
        return from_etcd(message);
    }

    let connect = sources(status).find_map(|error| error.downcast_ref::<ConnectError>());
    if let Some(error) = connect {
        let message = format!("cannot connect to etcd: {}", describe_causes(error));
        return Failure::not_applied(ErrorKind::Unavailable, message, Retry::NewConnection);
    }

    let reason = describe_causes(status);
    if is_certificate_alert(&reason) {
        let message = "etcd refused the client certificate, or requires one; set \"tls_cert_file\" \
                       to a valid certificate for clientAuth from etcd's --trusted-ca-file";
        return Failure::not_applied(ErrorKind::Unavailable, message, Retry::NewConnection);
    }

    match status.message() {
        text if REQUEST_TOO_LARGE.iter().any(|start| text.starts_with(start)) => too_large(text),
        text if text.starts_with(RESPONSE_TOO_LARGE) => {
            Failure { error: too_large(text).error.maybe_applied(), retry: Retry::Never }
        }
        // The message of etcd's Raft library if there is no leader.
        "raft proposal dropped" => no_leader(),
        _ => {
            let message =
                format!("no response from etcd: {reason}; check the member and any proxy");
            Failure::outcome_unknown(message, Retry::NewConnection)
        }
    }
}

/// Reports whether an error text contains a TLS alert about the client certificate. With TLS 1.3,
/// this alert arrives after the client's handshake. The HTTP library keeps only its text.
fn is_certificate_alert(reason: &str) -> bool {
    let alert = reason.split_once("received fatal alert: ").map_or("", |(_, alert)| alert);
    alert.contains("Certificate") || alert.contains("UnknownCA")
}

/// Converts an error message of etcd, without its prefix. The messages are in `rpctypes/error.go`.
fn from_etcd(message: &str) -> Failure {
    let refused = |kind, text: &str| Failure::not_applied(kind, text, Retry::Never);
    let try_other_member = |kind| {
        Failure::not_applied(kind, format!("etcd refused a request: {message}"), Retry::OtherMember)
    };
    let interrupted =
        |retry| Failure::outcome_unknown(format!("a request to etcd failed: {message}"), retry);

    match message {
        "mvcc: database space exceeded" => Failure { error: full(), retry: Retry::Never },
        "request is too large" | "too many operations in txn request" => too_large(message),
        "too many requests" => try_other_member(ErrorKind::RateLimited),
        "permission denied" => refused(
            ErrorKind::PermissionDenied,
            "the etcd user may not access the keys below \"path\"; grant it a role with the \
             permission readwrite for this prefix",
        ),
        "authentication failed, invalid user ID or password" => refused(
            ErrorKind::Unauthenticated,
            "etcd rejected the user name or the password; correct \"username\" and \"password\"",
        ),
        "user name is empty" => refused(
            ErrorKind::Unauthenticated,
            "etcd requires a user; set \"username\" and \"password\"",
        ),
        "invalid auth token" | "revision of auth store is old" => Failure::not_applied(
            ErrorKind::Unauthenticated,
            "the authentication token of etcd has expired",
            Retry::NewConnection,
        ),
        // Only the HA lock has leases.
        LEASE_MISSING => refused(
            ErrorKind::Timeout,
            "a lease of etcd expired before the HA lock could use it; check the network",
        ),
        "key is not provided" | "duplicate key given in txn request" | "too large lease TTL" => {
            refused(ErrorKind::Internal, &format!("etcd refused a request: {message}"))
        }
        "no leader" => no_leader(),
        "leader changed" => interrupted(Retry::AfterElection),
        "not capable" | "rpc not supported for learner" => try_other_member(ErrorKind::Unavailable),
        // The error is retryable, so the listing can be repeated at a newer revision.
        "mvcc: required revision has been compacted" => {
            refused(ErrorKind::Unavailable, "etcd was compacted during a listing")
        }
        "corrupt cluster" => {
            let text = "etcd reports the alarm CORRUPT: its members have different data; replace \
                        the damaged member, and then disarm the alarm";
            let mut failure = refused(ErrorKind::Unavailable, text);
            failure.error.retryable = false;
            failure
        }
        // Any other error, such as "request timed out" or "server stopped", may follow the commit.
        _ => interrupted(Retry::OtherMember),
    }
}

fn no_leader() -> Failure {
    let message = "etcd has no leader; check that most of its members run and reach each other";
    Failure::not_applied(ErrorKind::Unavailable, message, Retry::AfterElection)
}

fn too_large(message: &str) -> Failure {
    let message = format!(
        "a request is larger than etcd accepts ({message}); raise --max-txn-ops and \
         --max-request-bytes of etcd, and \"max_txn_ops\" and \"max_request_bytes\" here"
    );
    Failure::not_applied(ErrorKind::TooLarge, message, Retry::Never)
}

/// Iterates over an error and its causes.
fn sources<'a>(
    error: &'a (dyn std::error::Error + 'static),
) -> impl Iterator<Item = &'a (dyn std::error::Error + 'static)> {
    std::iter::successors(Some(error), |error| error.source())
}

/// Returns the messages of an error and its causes. A TLS error is explained instead.
fn describe_causes(error: &(dyn std::error::Error + 'static)) -> String {
    if let Some(cause) = tls::explain(error) {
        return format!("the TLS handshake failed: {cause}");
    }

    let mut text = String::new();
    for error in sources(error) {
        // The text of a status contains the debug output of its cause.
        let status = error.downcast_ref::<Status>();
        let message = status.map_or_else(|| error.to_string(), |it| it.message().to_owned());
        // Many errors repeat the message of their cause.
        if !text.contains(&message) {
            let separator = if text.is_empty() { "" } else { ": " };
            text = text + separator + &message;
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;

    fn failure(code: Code, message: &str) -> Failure {
        ClientError::GRpcStatus(Status::new(code, message)).into()
    }

    #[track_caller]
    fn check(code: Code, message: &str, want: (ErrorKind, bool, Retry)) {
        let Failure { error, retry } = failure(code, message);
        assert_eq!((error.kind, error.maybe_applied, retry), want, "{message}");
    }

    #[test]
    fn refused_requests_did_nothing() {
        let never_retried = |kind| (kind, false, Retry::Never);
        let message = "etcdserver: mvcc: database space exceeded";
        check(Code::ResourceExhausted, message, never_retried(ErrorKind::Full));
        let message = "etcdserver: request is too large";
        check(Code::InvalidArgument, message, never_retried(ErrorKind::TooLarge));
        let message = "grpc: received message larger than max (3000000 vs. 2097152)";
        check(Code::ResourceExhausted, message, never_retried(ErrorKind::TooLarge));
        let message = "etcdserver: permission denied";
        check(Code::PermissionDenied, message, never_retried(ErrorKind::PermissionDenied));
        let message = "etcdserver: authentication failed, invalid user ID or password";
        check(Code::InvalidArgument, message, never_retried(ErrorKind::Unauthenticated));
        let want = (ErrorKind::Unavailable, false, Retry::AfterElection);
        check(Code::Unavailable, "etcdserver: no leader", want);
        check(Code::Unknown, "raft proposal dropped", want);
    }

    #[test]
    fn lost_requests_may_have_been_carried_out() {
        let want = (ErrorKind::Unavailable, true, Retry::OtherMember);
        check(Code::Unavailable, "etcdserver: request timed out", want);
        check(Code::Unavailable, "etcdserver: server stopped", want);
        check(Code::Cancelled, "etcdserver: request canceled", want);
        check(Code::FailedPrecondition, "etcdserver: an error of a later release", want);
        let want = (ErrorKind::Unavailable, true, Retry::AfterElection);
        check(Code::Unavailable, "etcdserver: leader changed", want);
        let want = (ErrorKind::Unavailable, true, Retry::NewConnection);
        check(Code::Unknown, "transport error", want);
        check(Code::Cancelled, "operation was canceled", want);
    }

    #[test]
    fn a_status_of_a_proxy_is_an_outage_whatever_its_code_is() {
        for code in (1..=16).map(Code::from_i32) {
            for message in ["", "Not Found", "grpc-status header missing"] {
                check(code, message, (ErrorKind::Unavailable, true, Retry::NewConnection));

                let error = ClientError::GRpcStatus(Status::new(code, message));
                let verdicts = [is_lease_missing, is_permission_denied];
                assert!(!verdicts.iter().any(|holds| holds(&error)), "{code:?} {message}");
            }
        }

        let missing = Status::not_found("etcdserver: requested lease not found");
        assert!(is_lease_missing(&ClientError::GRpcStatus(missing)));
    }

    #[test]
    fn a_refused_connection_did_nothing() {
        let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let status = Status::from_error(Box::new(ConnectError(Box::new(refused))));
        let Failure { error, retry } = ClientError::GRpcStatus(status).into();
        assert!(!error.maybe_applied && error.retryable && retry == Retry::NewConnection);
        assert_eq!(error.message, "cannot connect to etcd: connection refused");
    }
}
