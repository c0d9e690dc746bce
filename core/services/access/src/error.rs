//! Errors of tokens, leases, policies and response wrapping. The texts are those of Vault, because
//! clients compare them.

use logical::{Code, Reason, TokenType};

/// Result of an operation on tokens, leases, policies or wrapped responses.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Refused request about tokens, leases, policies or wrapped responses.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The request has no token, or a token that does not exist.
    #[error("permission denied")]
    NoToken,
    /// The token to look up does not exist.
    #[error("bad token")]
    BadToken,
    /// The token to renew does not exist.
    #[error("token not found")]
    TokenNotFound,
    /// The request names no token.
    #[error("missing token ID")]
    TokenMissing,
    /// The request names no token accessor.
    #[error("missing accessor")]
    AccessorMissing,
    /// The token accessor does not exist.
    #[error("invalid accessor")]
    AccessorInvalid,
    /// The token never expires, so it has no lease to renew.
    #[error("invalid lease ID")]
    NotLeased,
    /// The token or lease is not renewable.
    #[error("lease is not renewable")]
    NotRenewable,
    /// The token or lease has reached its maximum lifetime.
    #[error("past the max TTL, cannot renew")]
    PastMaxTtl,
    /// Batch tokens do not support this operation.
    #[error("batch tokens cannot {0}")]
    Batch(&'static str),
    /// The token to revoke is a batch token.
    #[error("batch tokens cannot be revoked")]
    BatchNotRevocable,
    /// Batch tokens do not support this parameter.
    #[error("batch tokens cannot have \"{0}\" set")]
    BatchSet(&'static str),
    /// The parent token has a limited number of uses, so it cannot create child tokens.
    #[error("restricted use token cannot generate child tokens")]
    RestrictedParent,
    /// The parent token lacks one of the policies requested for its child.
    #[error("child policies must be subset of parent")]
    NotSubset,
    /// The operation requires the capability `sudo`.
    #[error("root or sudo privileges required to {0}")]
    SudoRequired(&'static str),
    /// Only root tokens can create root tokens.
    #[error("root tokens may not be created without parent token being root")]
    RootParent,
    /// A request to another namespace has asked for something that only the root namespace has.
    #[error("{0} exist only in the root namespace")]
    RootNamespaceOnly(&'static str),
    /// An expiring root token has tried to create a root token that never expires.
    #[error("expiring root tokens cannot create non-expiring root tokens")]
    ExpiringRoot,
    /// An auth method returned the root policy.
    #[error("auth methods cannot create root tokens")]
    RootLogin,
    /// The request tries to assign a policy that only the server may assign.
    #[error("cannot assign policy \"{0}\"")]
    PolicyNotAssignable(String),
    /// The number of uses requested for a token is negative.
    #[error("number of uses cannot be negative")]
    UsesNegative,
    /// The token type does not exist.
    #[error("invalid 'token_type' value")]
    TypeInvalid,
    /// A duration parameter of a token request is negative.
    #[error("{0} must be positive")]
    NotPositive(&'static str),
    /// A duration parameter of a token request cannot be parsed.
    #[error("{0}")]
    Duration(String),
    /// A custom token ID has a prefix of generated tokens.
    #[error("custom token ID cannot have the '{0}' prefix")]
    IdPrefix(&'static str),
    /// A custom token ID contains a dot.
    #[error("custom token ID cannot have a '.' in the value")]
    IdDot,
    /// A custom token ID already exists.
    #[error("cannot create a token with a duplicate ID")]
    IdTaken,
    /// A token was requested with an entity alias, but without a token role.
    #[error("'entity_alias' is only allowed in combination with token role")]
    EntityAlias,
    /// The token role does not exist.
    #[error("unknown role {0}")]
    UnknownRole(String),
    /// The token role does not allow the requested token, or its renewal.
    #[error("{0}")]
    Role(String),
    /// A new token has too many policies, metadata pairs, bytes or ancestors.
    #[error("cannot create the token: a token has at most {max} {what}")]
    TooMany {
        /// Name of the limited items, in the plural, for example `policies`.
        what: &'static str,
        /// Maximum number of policies, metadata pairs, bytes or ancestors per token.
        max: usize,
    },
    /// The lease to look up does not exist.
    #[error("invalid lease")]
    LeaseInvalid,
    /// The lease to renew does not exist.
    #[error("lease not found")]
    LeaseNotFound,
    /// The lease belongs to a token.
    #[error("tokens cannot be renewed through this endpoint")]
    TokenLease,
    /// The request names no wrapping token.
    #[error("error validating wrapping token: token is empty")]
    WrappingEmpty,
    /// The token does not exist or is not a wrapping token.
    #[error("wrapping token is not valid or does not exist")]
    WrappingInvalid,
    /// The policy is built in and cannot be changed.
    #[error("cannot update \"{0}\" policy")]
    PolicyReadOnly(String),
    /// The policy is built in and cannot be deleted.
    #[error("cannot delete \"{0}\" policy")]
    PolicyUndeletable(String),
    /// The default policy cannot be deleted.
    #[error("cannot delete default policy")]
    DefaultPolicyUndeletable,
    /// The text of the policy is empty.
    #[error("'policy' parameter not supplied or empty")]
    PolicyEmpty,
    /// The name of the policy is not a valid storage key.
    #[error("invalid policy name")]
    PolicyName,
    /// The text of the policy cannot be parsed.
    #[error("{0}")]
    PolicyText(#[from] policy::Error),
    /// The policy can be changed only with the parameter `cas`.
    #[error("check-and-set parameter required for this call")]
    CasRequired,
    /// The policy has another version than the parameter `cas`.
    #[error("check-and-set parameter did not match the current version")]
    CasMismatch,
    /// The parameter `cas` is -1, but the policy exists.
    #[error("check-and-set parameter set to -1 on existing entry")]
    CasExists,
    /// A stored record cannot be decoded.
    #[error("the record at {key} cannot be read, because its content in the storage is invalid")]
    Corrupt {
        /// Storage key of the record that cannot be decoded.
        key: String,
        /// Error of the JSON parser for the corrupt record.
        #[source]
        source: serde_json::Error,
    },
}

impl Error {
    /// Checks that a token is a service token. Batch tokens do not support `operation`.
    pub(crate) fn require_service_token(kind: TokenType, operation: &'static str) -> Result<()> {
        match kind {
            TokenType::Service => Ok(()),
            TokenType::Batch => Err(Self::Batch(operation)),
        }
    }
}

impl From<Error> for logical::Error {
    fn from(error: Error) -> Self {
        let invalid = |reason| Self::invalid(error.to_string()).with_reason(reason);
        match error {
            Error::Corrupt { .. } => Self::internal(error),
            Error::NoToken => Self::no_token(),
            Error::BadToken | Error::WrappingEmpty => {
                Self::new(Code::PermissionDenied, error.to_string())
            }
            // Clients expect these two errors as a list.
            Error::AccessorMissing | Error::AccessorInvalid => {
                Self::listed(Code::InvalidRequest, error)
            }
            Error::BatchNotRevocable => invalid(Reason::BatchTokenNotRevocable),
            Error::PolicyText(_) => invalid(Reason::InvalidPolicy),
            Error::CasRequired => invalid(Reason::CasRequired),
            Error::CasMismatch | Error::CasExists => invalid(Reason::CasMismatch),
            _ => invalid(Reason::Other),
        }
    }
}
