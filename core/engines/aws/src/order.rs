//! The parameters and the response of `creds` and `sts`, for all types of credentials.

use sdk::{JsonSchema, Seconds};
use serde::{Deserialize, Serialize};

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Order {
    /// Name of the role.
    pub(crate) name: String,
    /// TTL of temporary credentials. The default is `default_sts_ttl`, or one hour.
    pub(crate) ttl: Option<Seconds>,
    /// ARN of the IAM role to assume. It is required if the role has several `role_arns`.
    #[serde(default)]
    pub(crate) role_arn: String,
    /// Session name for an assumed role. The default comes from `username_template`.
    #[serde(default)]
    pub(crate) role_session_name: String,
    /// Code from the MFA device, for a session token.
    #[serde(default)]
    pub(crate) mfa_code: String,
}

#[derive(Default, JsonSchema, Serialize)]
pub(crate) struct Issued {
    /// Access key ID.
    pub(crate) access_key: String,
    /// Secret access key.
    pub(crate) secret_key: String,
    /// Session token for temporary credentials; null for an IAM user.
    pub(crate) session_token: Option<String>,
    /// Older name of `session_token`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) security_token: Option<String>,
    /// ARN of the assumed-role session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) arn: Option<String>,
    /// Remaining TTL of temporary credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ttl: Option<Seconds>,
}
