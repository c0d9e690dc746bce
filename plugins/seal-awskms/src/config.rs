//! The settings of the stanza `seal "awskms" { … }`. They have the names that Vault uses.

use cloud::settings::{ACCESS_KEY, CA_FILE, SECRET_KEY, SESSION_TOKEN};
use plugin_api::{
    Declaration, Result, Setting, Settings, WrapMode,
    settings::{asked, invalid, optional, required},
};
use watched::Credential;

#[cfg(test)]
mod tests;

/// Settings of Vault that are accepted without effect, with the reason.
const WITHOUT_EFFECT: [(&str, &str); 1] = [("key_not_required", "a seal always needs a key")];

pub(crate) const DECLARATION: Declaration =
    Declaration::new("A key in AWS KMS unseals the server.", SETTINGS)
        .with_wrap_mode(WrapMode::Envelope);

const SETTINGS: &[Setting] = &[
    required("kms_key_id", "The ID, ARN or alias of the KMS key."),
    asked("region", "The AWS region of the key, unless the environment names it."),
    ACCESS_KEY,
    SECRET_KEY,
    SESSION_TOKEN,
    optional("endpoint", "The URL of KMS, for example of a VPC endpoint."),
    optional("shared_creds_filename", "The credentials file.").or("~/.aws/credentials"),
    optional("shared_creds_profile", "The profile in the credentials file.").or("default"),
    optional("role_arn", "A role to assume."),
    optional("role_session_name", "The name of the role's sessions in AWS CloudTrail."),
    optional("web_identity_token_file", "A file with the token for the role."),
    CA_FILE,
];

/// The settings of the `awskms` seal.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct Config {
    /// ID, ARN or alias of the KMS key.
    pub(crate) key_id: String,
    /// AWS region of the KMS key. `None` means that of the environment, profile or instance.
    pub(crate) region: Option<String>,
    /// URL of AWS KMS. `None` means the default URL of the region.
    pub(crate) endpoint: Option<String>,
    /// File with the trusted CA certificates.
    pub(crate) ca_file: Option<String>,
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
    Key { id: Credential, secret: Credential, session_token: Option<Credential> },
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

/// The AWS identity of the seal.
struct Identity {
    credentials: Credentials,
    /// Role that the seal assumes with `credentials`.
    role: Option<Role>,
}

impl Credentials {
    /// Returns a number that grows when a file with a part of the access key changes.
    pub(crate) fn version(&self) -> u64 {
        let Self::Key { id, secret, session_token } = self else { return 0 };
        [id, secret].into_iter().chain(session_token).map(Credential::version).sum()
    }
}

impl Config {
    /// Reads the seal's settings. Fails if one is missing, unknown or invalid.
    pub(crate) fn from_settings(
        mut settings: Settings,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        settings.declare(SETTINGS);
        for warning in settings.take_without_effect(&WITHOUT_EFFECT) {
            warn(&warning);
        }

        let key_id = settings.require_filled("kms_key_id")?;
        let variable = |name: &str| environment(name).filter(|value| !value.is_empty());
        let region = settings
            .take_filled("region")
            .or_else(|| variable("AWS_REGION"))
            .or_else(|| variable("AWS_DEFAULT_REGION"))
            .or_else(|| region_of(&key_id));

        let ca_file = settings.take_filled("tls_ca_file");
        let endpoint = settings.take_filled("endpoint").map(|endpoint| {
            if endpoint.contains("://") { endpoint } else { format!("https://{endpoint}") }
        });

        let credentials = credentials(&mut settings, environment)?;
        let Identity { credentials, role } = with_role(credentials, &mut settings, &variable)?;

        // With other credentials, the CA may serve the login.
        if ca_file.is_some() && role.is_none() && matches!(credentials, Credentials::Key { .. }) {
            let url = endpoint.clone().or_else(|| variable("AWS_ENDPOINT_URL_KMS"));
            let url = url.or_else(|| variable("AWS_ENDPOINT_URL")).unwrap_or_default();
            plugin_api::plaintext::check("the endpoint", &url, Some("tls_ca_file"))
                .map_err(plugin_api::Error::config)?;
        }

        settings.finish()?;
        Ok(Self { key_id, region, endpoint, ca_file, credentials, role })
    }
}

/// Returns the region in the ARN of a key or alias. KMS finds the key only in this region.
fn region_of(key_id: &str) -> Option<String> {
    let region = key_id.strip_prefix("arn:")?.split(':').nth(2)?;
    (!region.is_empty()).then(|| region.to_owned())
}

/// Reads the access key or the profile of the stanza. An access key has precedence.
fn credentials(
    settings: &mut Settings,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Credentials> {
    let id = Credential::take(settings, "access_key", environment)?;
    let secret = Credential::take(settings, "secret_key", environment)?;
    let session_token = Credential::take(settings, "session_token", environment)?;
    let file = settings.take_filled("shared_creds_filename");
    let name = settings.take_filled("shared_creds_profile");

    if id.is_none() && session_token.is_some() {
        warn("the setting \"session_token\" has no effect without \"access_key\"");
    }
    if id.is_some() && (file.is_some() || name.is_some()) {
        warn("the settings \"shared_creds_*\" do not supply credentials if \"access_key\" is set");
    }

    match (id, secret) {
        (Some(id), Some(secret)) => Ok(Credentials::Key { id, secret, session_token }),
        (Some(_), None) => invalid("secret_key", "is missing; set it, or remove \"access_key\""),
        (None, Some(_)) => invalid("access_key", "is missing; set it, or remove \"secret_key\""),
        (None, None) if file.is_some() || name.is_some() => Ok(Credentials::Profile { file, name }),
        (None, None) => Ok(Credentials::Default),
    }
}

/// Reads the role, its session name and its token file. Each comes from the stanza, or else from
/// its variable.
fn with_role(
    credentials: Credentials,
    settings: &mut Settings,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Identity> {
    let arn = settings.take_filled("role_arn");
    let session_name = settings.take_filled("role_session_name");
    let token_file = settings.take_filled("web_identity_token_file");
    let pod_token_file = variable("AWS_WEB_IDENTITY_TOKEN_FILE");

    if arn.is_none() && session_name.is_none() && token_file.is_none() {
        // The SDK reads the variables itself if it finds no access key and no profile.
        if variable("AWS_ROLE_ARN").is_some() && pod_token_file.is_none() {
            warn(
                "the variable AWS_ROLE_ARN has no effect without a token file; set \"role_arn\" to \
                 assume the role with other credentials",
            );
        }
        return Ok(Identity { credentials, role: None });
    }

    let Some(arn) = arn.or_else(|| variable("AWS_ROLE_ARN")) else {
        if token_file.is_none() {
            warn("the setting \"role_session_name\" has no effect without \"role_arn\"");
            return Ok(Identity { credentials, role: None });
        }
        let problem = "is missing; a token file needs it, or the variable AWS_ROLE_ARN";
        return invalid("role_arn", problem);
    };
    let session_name = session_name.or_else(|| variable("AWS_ROLE_SESSION_NAME"));
    let role = Role { arn, session_name };

    let has_own_credentials = credentials != Credentials::Default;
    if has_own_credentials && token_file.is_some() {
        warn("an access key or profile has no effect if \"web_identity_token_file\" is set");
    }

    // The token file of the pod does not replace an access key or a profile in the stanza.
    let token_file = token_file.or(pod_token_file.filter(|_| !has_own_credentials));
    Ok(match token_file {
        Some(token_file) => {
            Identity { credentials: Credentials::WebIdentity { token_file, role }, role: None }
        }
        None => Identity { credentials, role: Some(role) },
    })
}

fn warn(text: &str) {
    tracing::warn!("seal \"awskms\": {text}");
}
