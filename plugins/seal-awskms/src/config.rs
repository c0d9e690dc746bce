//! The settings of the stanza `seal "awskms" { … }`. They have the names that Vault uses.

use plugin_api::{Result, Secret, Settings, settings::invalid};

#[cfg(test)]
mod tests;

/// Settings of Vault that are accepted without effect, with the reason.
const WITHOUT_EFFECT: [(&str, &str); 1] = [("key_not_required", "a seal always needs a key")];

/// The settings of the `awskms` seal.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct Config {
    /// ID, ARN or alias of the KMS key.
    pub(crate) key_id: String,
    /// AWS region of the KMS key.
    pub(crate) region: Option<String>,
    /// URL of AWS KMS. `None` means the default URL of the region.
    pub(crate) endpoint: Option<String>,
    pub(crate) credentials: Credentials,
    /// AWS IAM role that the seal assumes with its credentials.
    pub(crate) role: Option<Role>,
}

/// Source of the credentials for AWS.
#[derive(Debug, Eq, PartialEq)]
pub(crate) enum Credentials {
    /// Uses the first source that has AWS credentials: environment variables, the default profile,
    /// a token file, the container, or the instance.
    Default,
    /// AWS access key that is set in the `seal` stanza.
    Key { id: Secret<String>, secret: Secret<String>, session_token: Option<Secret<String>> },
    /// Profile in a shared credentials file. A missing value means the default of AWS.
    Profile { file: Option<String>, name: Option<String> },
    /// File with a token that AWS exchanges for the credentials of a role, for example the token of
    /// a Kubernetes service account.
    WebIdentity { token_file: String, role: Role },
}

/// An AWS IAM role that the seal assumes.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct Role {
    pub(crate) arn: String,
    /// Name of the IAM role session, as shown in AWS CloudTrail.
    pub(crate) session_name: Option<String>,
}

impl Config {
    /// Reads the seal's settings. Fails if one is missing, unknown or invalid.
    pub(crate) fn from_settings(
        mut settings: Settings,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        for warning in settings.take_without_effect(&WITHOUT_EFFECT) {
            tracing::warn!("seal \"awskms\": {warning}");
        }
        let Some(key_id) = settings.take_filled("kms_key_id") else {
            return invalid("kms_key_id", "is missing; set it to the ID, ARN or alias of the key");
        };
        let region = settings.take_filled("region");
        let endpoint = settings.take_filled("endpoint").map(|endpoint| {
            if endpoint.contains("://") { endpoint } else { format!("https://{endpoint}") }
        });
        let credentials = credentials(&mut settings, environment)?;
        let role = role(&mut settings)?;
        let token_file = settings.take_filled("web_identity_token_file");
        settings.finish()?;
        // AWS sets this variable in a Kubernetes pod that has a role.
        let token_file = token_file.or_else(|| {
            let applies = role.is_some() && credentials == Credentials::Default;
            environment("AWS_WEB_IDENTITY_TOKEN_FILE").filter(|file| applies && !file.is_empty())
        });
        let (credentials, role) = match (token_file, role) {
            (Some(token_file), Some(role)) => (Credentials::WebIdentity { token_file, role }, None),
            (Some(_), None) => {
                return invalid("role_arn", "is missing; the token file needs a role");
            }
            (None, role) => (credentials, role),
        };
        Ok(Self { key_id, region, endpoint, credentials, role })
    }
}

fn credentials(
    settings: &mut Settings,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Credentials> {
    let id = settings.take_secret("access_key", environment)?;
    let secret = settings.take_secret("secret_key", environment)?;
    let session_token = settings.take_secret("session_token", environment)?;
    let file = settings.take_filled("shared_creds_filename");
    // As in Vault, the variable takes precedence over the setting.
    let name = settings.take_filled("shared_creds_profile").map(|name| {
        environment("AWS_PROFILE").filter(|variable| !variable.is_empty()).unwrap_or(name)
    });
    match (id, secret) {
        (Some(id), Some(secret)) => Ok(Credentials::Key { id, secret, session_token }),
        (Some(_), None) => invalid("secret_key", "is missing; set it, or remove \"access_key\""),
        (None, Some(_)) => invalid("access_key", "is missing; set it, or remove \"secret_key\""),
        (None, None) if file.is_some() || name.is_some() => Ok(Credentials::Profile { file, name }),
        (None, None) => Ok(Credentials::Default),
    }
}

fn role(settings: &mut Settings) -> Result<Option<Role>> {
    match (settings.take_filled("role_arn"), settings.take_filled("role_session_name")) {
        (Some(arn), session_name) => Ok(Some(Role { arn, session_name })),
        (None, Some(_)) => invalid("role_arn", "is missing; set it, or remove the session name"),
        (None, None) => Ok(None),
    }
}
