//! The settings of the stanza `seal "gcpckms" { … }`. They have the names that Vault uses.
//!
//! The server has already replaced settings by their environment variables.

use std::path::PathBuf;

use cloud::{gcp::CredentialSettings, settings::CA_FILE};
use http::{HeaderMap, HeaderValue, Uri, header::USER_AGENT};
use plugin_api::{
    Declaration, Result, Setting, Settings, WrapMode,
    settings::{asked, invalid, optional, required},
};
use watched::Credential;

/// Settings of Vault that are accepted without effect, with the reason.
const WITHOUT_EFFECT: [(&str, &str); 1] = [("key_not_required", "a seal always needs a key")];
/// Maximum length of a part of the key's name.
const ID_BYTES_MAX: usize = 255;
/// Variable with the project that pays for the calls, and whose quota they use.
const QUOTA_PROJECT: &str = "GOOGLE_CLOUD_QUOTA_PROJECT";

pub(crate) const DECLARATION: Declaration =
    Declaration::new("A key in Google Cloud KMS unseals the server.", SETTINGS)
        .with_wrap_mode(WrapMode::Envelope);

const SETTINGS: &[Setting] = &[
    required("project", "The ID of the key's project."),
    required("region", "The location of the key ring, such as global or europe-west1."),
    required("key_ring", "The name of the key ring."),
    required("crypto_key", "The name of the symmetric key."),
    asked("credentials", "A JSON file with credentials; a machine on Google Cloud needs none."),
    optional("credentials_json", "The credentials as JSON, or env://NAME or file://PATH.").secret(),
    optional("credentials_type", "The only type that the credentials may have."),
    optional("credentials_scopes", "The OAuth scopes, separated by commas.")
        .or("https://www.googleapis.com/auth/cloud-platform"),
    optional(
        "endpoint",
        "The Cloud KMS URL, for example for Private Service Connect. Defaults to \
         `https://cloudkms.googleapis.com`, or follows the credentials' `universe_domain`.",
    ),
    optional(
        "user_agent",
        "The `User-Agent` in Google's audit logs, by default `strongroom/VERSION`.",
    ),
    CA_FILE,
];

/// The settings of the `gcpckms` seal.
pub(crate) struct Config {
    /// Resource name of the key: `projects/…/locations/…/keyRings/…/cryptoKeys/…`.
    pub(crate) key: String,
    /// URL of Cloud KMS, without a slash at its end.
    pub(crate) endpoint: String,
    /// File with the trusted CA certificates.
    pub(crate) ca_file: Option<PathBuf>,
    /// Headers of each request to Cloud KMS.
    pub(crate) headers: HeaderMap,
    pub(crate) credentials: CredentialSettings,
}

impl Config {
    /// Reads the seal's settings and its credentials. Fails if one is missing, unknown or invalid.
    pub(crate) fn from_settings(
        mut settings: Settings,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        settings.declare(SETTINGS);
        for warning in settings.take_without_effect(&WITHOUT_EFFECT) {
            tracing::warn!("seal \"gcpckms\": {warning}");
        }

        let key = format!(
            "projects/{}/locations/{}/keyRings/{}/cryptoKeys/{}",
            take_id(&mut settings, "project", "the ID of the project")?,
            take_id(&mut settings, "region", "the location of the key ring, such as global")?,
            take_id(&mut settings, "key_ring", "the name of the key ring")?,
            take_id(&mut settings, "crypto_key", "the name of the key")?,
        );

        let credentials = take_credentials(&mut settings, environment)?;
        // The universe is the domain of the Google cloud, usually `googleapis.com`.
        let universe = credentials.universe()?;
        let endpoint = settings.take_filled("endpoint").unwrap_or(format!("cloudkms.{universe}"));
        let endpoint = url(endpoint.trim())?;
        let ca_file = settings.take_filled("tls_ca_file").map(PathBuf::from);
        plugin_api::plaintext::check(
            "endpoint",
            &endpoint,
            ca_file.as_ref().map(|_| "tls_ca_file"),
        )
        .map_err(plugin_api::Error::config)?;
        let headers = take_headers(&mut settings, environment)?;

        settings.finish()?;
        Ok(Self { key, endpoint, ca_file, headers, credentials })
    }
}

/// Takes `user_agent`, and returns the headers of each request.
fn take_headers(
    settings: &mut Settings,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    let parse = |text: &str| HeaderValue::from_str(text).ok();
    if let Some(agent) = settings.take_parsed("user_agent", "one line of text", parse)? {
        headers.insert(USER_AGENT, agent);
    }

    let project = environment(QUOTA_PROJECT).and_then(|project| parse(project.trim()));
    if let Some(project) = project.filter(|project| !project.is_empty()) {
        headers.insert("x-goog-user-project", project);
    }
    Ok(headers)
}

/// Takes the settings of the credentials: their source, their permitted type, and their scopes.
fn take_credentials(
    settings: &mut Settings,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<CredentialSettings> {
    let names @ [text, path] = ["credentials_json", "credentials"];
    let path = settings.take_secret(path, environment)?.map(|path| path.expose().clone());
    let text = Credential::take(settings, text, environment)?;
    let mut credentials = CredentialSettings::find(text, path, names, environment)?;

    if let Some(only_type) = settings.take_filled("credentials_type") {
        if credentials.is_machine() {
            return invalid("credentials_type", "needs \"credentials\" or \"credentials_json\"");
        }
        credentials.permit_only(only_type, "\"credentials_type\"");
    }

    let scopes = settings.take("credentials_scopes").unwrap_or_default();
    let scopes = scopes.split([',', ' ']).filter(|scope| !scope.is_empty());
    credentials.set_scopes(scopes.map(str::to_owned).collect());
    Ok(credentials)
}

/// Removes a setting that is a part of the key's name. `meaning` describes it for errors.
fn take_id(settings: &mut Settings, name: &str, meaning: &str) -> Result<String> {
    let text = settings.require_filled(name)?;
    let id = text.trim();
    // The ID of a project in a domain has the form `example.com:project`.
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte);
    if id.len() > ID_BYTES_MAX || id.trim_matches('.').is_empty() || !id.bytes().all(is_allowed) {
        let id = outbound::excerpt(id);
        return invalid(name, &format!("must be only {meaning}, not \"{id}\""));
    }
    Ok(id.to_owned())
}

/// Checks the setting `endpoint`. Its default scheme is `https`.
fn url(endpoint: &str) -> Result<String> {
    let scheme = if endpoint.contains("://") { "" } else { "https://" };
    let url = format!("{scheme}{}", endpoint.trim_end_matches('/'));
    let has_scheme =
        url.parse::<Uri>().is_ok_and(|it| matches!(it.scheme_str(), Some("http" | "https")));
    if !has_scheme || url.contains(['@', '?', '#']) {
        return invalid("endpoint", "must be a URL such as https://cloudkms.googleapis.com");
    }
    Ok(url)
}
