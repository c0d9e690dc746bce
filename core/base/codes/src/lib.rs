//! Stable codes for the errors and warnings of the HTTP API.
//!
//! The code that creates a message also sets its [`Reason`]. Reasons travel in response headers, so
//! the bodies stay compatible with Vault. Programs act on the reason, never on the text.

use std::sync::LazyLock;

/// Response header with the code of the error message.
pub const ERROR_HEADER: &str = "x-strongroom-error-code";
/// Response header with one code for each warning of the body, in order and separated by commas.
pub const WARNING_CODES_HEADER: &str = "x-strongroom-warning-codes";
/// Header of a successful response to a revocation that has matched nothing.
pub const UNMATCHED_HEADER: &str = "x-strongroom-unmatched";

/// The meaning of an error or a warning.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub enum Reason {
    /// The message has no code of its own, or one that this release does not know.
    #[default]
    Other,
    /// The server has failed, and only its log has the cause.
    InternalError,
    /// The node is sealed or not initialized.
    Sealed,
    /// The namespace does not exist.
    NamespaceNotFound,
    /// No secrets engine or auth method is enabled at the path.
    MountNotFound,
    /// The path is in no mount that the token may use.
    MountNotVisible,
    /// The text of a policy cannot be parsed.
    InvalidPolicy,
    /// The request has no credentials that the endpoint accepts.
    Unauthenticated,
    /// The token is unknown, has ended, or may not be used from this address.
    InvalidToken,
    /// The token is valid, but may not make this request.
    DeniedByPolicy,
    /// The mount has no such endpoint.
    UnsupportedPath,
    /// The request body is not valid JSON.
    InvalidJson,
    /// The write needs a check-and-set parameter.
    CasRequired,
    /// The check-and-set parameter is not the current version.
    CasMismatch,
    /// A one-time code is wrong or was used before.
    WrongMfaCode,
    /// A batch token cannot be revoked.
    BatchTokenNotRevocable,
    /// The revocation is committed, and continues in the background.
    RevocationContinues,
    /// The unseal keys do not decrypt the root key.
    WrongUnsealKeys,
    /// Another server without an HA lock is initializing the same storage backend.
    ConcurrentInit,
    /// A DR secondary does not serve the path.
    DrSecondary,
    /// An enrolling node has reached another cluster than its own.
    OtherCluster,
    /// An enrolling node must request a new challenge.
    StaleChallenge,
    /// The SSH role does not allow the requested extensions.
    ExtensionsNotAllowed,
    /// The transit key for an encryption, a decryption or an HMAC does not exist.
    EncryptionKeyNotFound,
    /// The requested type of key is unknown to the transit engine.
    UnknownKeyType,
    /// The key version of a ciphertext is below `min_decryption_version`.
    KeyVersionTooOld,
    /// The transit key uses derivation, and the request has no context.
    ContextRequired,
    /// The endpoint does not know a parameter of a write or a deletion, or it would have no effect.
    RejectedParameter,
    /// The snapshot comes from another cluster, and the request does not say whether it is a drill.
    ForeignSnapshot,
    /// The endpoint does not know the parameters that the warning lists in brackets.
    IgnoredParameters,
    /// The login has no token yet, and waits for a one-time code.
    MfaRequired,
    /// The KV mount changes to version 2.
    MountUpgrading,
    /// The seal could not unseal this node again.
    SealFailing,
    /// `key_name` or `key_ref` does not apply to the source of a PKI key.
    UnusedKeyParameter,
    /// The new CA cannot sign other CAs.
    ZeroPathLength,
    /// The maximum TTL has shortened the TTL of a token or lease.
    TtlCapped,
}

/// The code of each reason. Codes are part of the API, and never change.
pub const NAMES: &[(Reason, &str)] = &[
    (Reason::Other, "other"),
    (Reason::InternalError, "internal_error"),
    (Reason::Sealed, "sealed"),
    (Reason::NamespaceNotFound, "namespace_not_found"),
    (Reason::MountNotFound, "mount_not_found"),
    (Reason::MountNotVisible, "mount_not_visible"),
    (Reason::InvalidPolicy, "invalid_policy"),
    (Reason::Unauthenticated, "unauthenticated"),
    (Reason::InvalidToken, "invalid_token"),
    (Reason::DeniedByPolicy, "denied_by_policy"),
    (Reason::UnsupportedPath, "unsupported_path"),
    (Reason::InvalidJson, "invalid_json"),
    (Reason::CasRequired, "cas_required"),
    (Reason::CasMismatch, "cas_mismatch"),
    (Reason::WrongMfaCode, "wrong_mfa_code"),
    (Reason::BatchTokenNotRevocable, "batch_token_not_revocable"),
    (Reason::RevocationContinues, "revocation_continues"),
    (Reason::WrongUnsealKeys, "wrong_unseal_keys"),
    (Reason::ConcurrentInit, "concurrent_init"),
    (Reason::DrSecondary, "dr_secondary"),
    (Reason::OtherCluster, "other_cluster"),
    (Reason::StaleChallenge, "stale_challenge"),
    (Reason::ExtensionsNotAllowed, "extensions_not_allowed"),
    (Reason::EncryptionKeyNotFound, "encryption_key_not_found"),
    (Reason::UnknownKeyType, "unknown_key_type"),
    (Reason::KeyVersionTooOld, "key_version_too_old"),
    (Reason::ContextRequired, "context_required"),
    (Reason::RejectedParameter, "rejected_parameter"),
    (Reason::ForeignSnapshot, "foreign_snapshot"),
    (Reason::IgnoredParameters, "ignored_parameters"),
    (Reason::MfaRequired, "mfa_required"),
    (Reason::MountUpgrading, "mount_upgrading"),
    (Reason::SealFailing, "seal_failing"),
    (Reason::UnusedKeyParameter, "unused_key_parameter"),
    (Reason::ZeroPathLength, "zero_path_length"),
    (Reason::TtlCapped, "ttl_capped"),
];

/// Codes and patterns for the messages of Vault and its plugins, which send no codes. The first
/// match counts. The web UI reads the same file.
static LEGACY: LazyLock<Vec<(String, String)>> =
    LazyLock::new(|| serde_json::from_str(include_str!("legacy.json")).unwrap_or_default());

impl Reason {
    /// Returns the code of this reason.
    pub fn name(self) -> &'static str {
        NAMES.iter().find(|(reason, _)| *reason == self).map_or("other", |(_, name)| name)
    }

    /// Returns the reason with this code.
    pub fn from_name(name: &str) -> Self {
        NAMES.iter().find(|(_, known)| *known == name).map_or(Self::Other, |(reason, _)| *reason)
    }

    /// Returns the reason of a message from another process. The text counts only if there is no
    /// code, because it can quote a user's input.
    pub fn of_message(code: Option<&str>, text: &str) -> Self {
        code.map_or_else(|| Self::of_legacy_text(text), Self::from_name)
    }

    /// Returns the reason of the warning at `position` in a body. `codes` is [`WARNING_CODES_HEADER`].
    pub fn of_warning(codes: Option<&str>, position: usize, text: &str) -> Self {
        Self::of_message(codes.and_then(|codes| codes.split(',').nth(position)), text)
    }

    /// Returns the reason of a message whose sender has no codes.
    pub fn of_legacy_text(text: &str) -> Self {
        let row = LEGACY.iter().find(|(_, pattern)| is_match(pattern, text.trim_end()));
        row.map_or(Self::Other, |(name, _)| Self::from_name(name))
    }
}

/// Returns the names that a warning with [`Reason::IgnoredParameters`] lists, separated by spaces.
pub fn listed_names(warning: &str) -> Option<&str> {
    warning.split_once('[')?.1.strip_suffix(']')
}

/// Reports whether the text contains the pattern. Only the anchors `^` and `$` are special.
fn is_match(pattern: &str, text: &str) -> bool {
    let words = pattern.trim_start_matches('^').trim_end_matches('$');
    match (pattern.starts_with('^'), pattern.ends_with('$')) {
        (true, true) => text == words,
        (true, false) => text.starts_with(words),
        (false, true) => text.ends_with(words),
        (false, false) => text.contains(words),
    }
}
