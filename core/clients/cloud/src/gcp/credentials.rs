//! Finds and reads the credentials for Google Cloud.

use std::path::PathBuf;

use google_cloud_auth::credentials::{
    Credentials, external_account, external_account_authorized_user, impersonated, mds,
    service_account::{self, AccessSpecifier},
    user_account,
};
use plugin_api::{Error, Result, settings::invalid};
use rustls::pki_types::PrivateKeyDer;
use serde_json::Value;
use watched::{Credential, Files, Watched};

/// Values of the field `type` that are supported.
const TYPES: [&str; 5] = [
    "service_account",
    "external_account",
    "impersonated_service_account",
    "authorized_user",
    "external_account_authorized_user",
];
const DEFAULT_SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
const DEFAULT_UNIVERSE: &str = "googleapis.com";
const DER_OCTET_STRING: u8 = 0x04;
const DER_SEQUENCE: u8 = 0x30;
/// Variable with the path of a file with credentials.
const FILE_VARIABLE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
/// File below the home folder that `gcloud auth application-default login` writes.
const GCLOUD_FILE: &str = ".config/gcloud/application_default_credentials.json";

/// The settings for credentials.
#[derive(Clone)]
pub struct CredentialSettings {
    source: Source,
    /// The only type of credentials that is permitted, and the rule that says so.
    only_type: Option<(String, &'static str)>,
    /// OAuth scopes of the access token. An empty list means the default.
    scopes: Vec<String>,
}

#[derive(Clone)]
enum Source {
    File(PathBuf),
    /// JSON, and the name of its setting.
    Text(Credential, &'static str),
    /// Service account of the machine or pod. `host` replaces the address of the metadata server.
    Machine {
        host: Option<String>,
        /// Name of the setting for a file.
        setting: &'static str,
    },
}

impl CredentialSettings {
    /// Chooses the JSON in `text` or the file at `path`. Without both, looks for credentials in the
    /// order of Google's libraries. The array has the names of the two settings, for errors.
    pub fn find(
        text: Option<Credential>,
        path: Option<String>,
        [text_setting, setting]: [&'static str; 2],
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        let variable = |name| environment(name).filter(|value| !value.is_empty());
        if path.is_some() && text.is_some() {
            return invalid(
                text_setting,
                &format!("cannot be used with \"{setting}\"; remove one"),
            );
        }

        let path = path.or_else(|| variable(FILE_VARIABLE));
        let gcloud = variable("HOME").map(|home| PathBuf::from(home).join(GCLOUD_FILE));

        let source = match (text, path, gcloud.filter(|file| file.exists())) {
            (Some(text), ..) => Source::Text(text, text_setting),
            // Errors show the path, so it must not be a key.
            (None, Some(path), _) if path.contains(['{', '\n']) => {
                let problem =
                    format!("must be the path of a file; put JSON into \"{text_setting}\"");
                return invalid(setting, &format!("(or {FILE_VARIABLE}) {problem}"));
            }
            (None, Some(path), _) => Source::File(path.into()),
            (None, None, Some(file)) => Source::File(file),
            (None, None, None) => Source::Machine { host: variable("GCE_METADATA_HOST"), setting },
        };
        Ok(Self { source, only_type: None, scopes: Vec::new() })
    }

    /// Refuses all other types of credentials. `rule` names the reason, for errors.
    pub fn permit_only(&mut self, only_type: String, rule: &'static str) {
        self.only_type = Some((only_type, rule));
    }

    /// Sets the OAuth scopes of the access tokens. An empty list means the default.
    pub fn set_scopes(&mut self, scopes: Vec<String>) {
        self.scopes = scopes;
    }

    /// Reports whether the credentials are those of the machine or pod.
    pub fn is_machine(&self) -> bool {
        matches!(self.source, Source::Machine { .. })
    }

    /// Returns the name of the source, for messages.
    pub(super) fn name(&self) -> String {
        match &self.source {
            Source::File(path) => format!("the credentials file {}", path.display()),
            Source::Text(_, setting) => format!("the setting \"{setting}\""),
            Source::Machine { setting, .. } => {
                format!("the machine's identity (outside Google Cloud, set \"{setting}\")")
            }
        }
    }

    /// Returns the domain of the cloud to which the credentials belong. Fails if they are invalid.
    pub fn universe(&self) -> Result<String> {
        let document =
            self.checked_json(&mut Files::default()).map_err(|problem| self.unusable(&problem))?;
        let domain = document.as_ref().and_then(|it| it.get("universe_domain")?.as_str());
        Ok(domain.filter(|domain| !domain.is_empty()).unwrap_or(DEFAULT_UNIVERSE).to_owned())
    }

    /// Fails if the credentials are invalid, or are an incomplete key. Sends no request.
    pub fn check(&self) -> Result<()> {
        let checked = self.checked_json(&mut Files::default()).and_then(|document| {
            match document.as_ref().map(type_of) {
                // A service account signs its own tokens.
                Some("service_account") => self.start().map(drop),
                _ => Ok(()),
            }
        });
        checked.map_err(|problem| self.unusable(&problem))
    }

    /// Watches the file of the credentials. A change counts only if the new content is valid.
    pub(super) fn changes(&self) -> Watched<()> {
        let settings = self.clone();
        Watched::changes(move |files| {
            settings.checked_json(files)?;
            if files.is_reload() { settings.check().map_err(|error| error.message) } else { Ok(()) }
        })
    }

    fn unusable(&self, problem: &str) -> Error {
        Error::config(format!("cannot use {}: {problem}", self.name()))
    }

    /// Reads the credentials, and starts the library's task that gets access tokens for them. The
    /// error is a sentence without secrets.
    pub(super) fn start(&self) -> Result<Credentials, String> {
        // Google's library panics if the process has no default crypto provider. An error here
        // means that it already has one.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();

        let scopes =
            if self.scopes.is_empty() { vec![DEFAULT_SCOPE.into()] } else { self.scopes.clone() };
        let built = match self.checked_json(&mut Files::default())? {
            None => self.machine().build(),
            Some(json) => match type_of(&json) {
                "service_account" => service_account::Builder::new(json)
                    .with_access_specifier(AccessSpecifier::from_scopes(scopes))
                    .build(),
                "external_account" => {
                    external_account::Builder::new(json).with_scopes(scopes).build()
                }
                "impersonated_service_account" => {
                    impersonated::Builder::new(json).with_scopes(scopes).build()
                }
                "authorized_user" => user_account::Builder::new(json).with_scopes(scopes).build(),
                _ => external_account_authorized_user::Builder::new(json).build(),
            },
        };

        built.map_err(|error| {
            // Other messages of the parser quote a value, which may be a secret.
            let text = error.to_string();
            let missing = text.find("missing field").and_then(|start| text.get(start..));
            format!("{}; create the credentials again", missing.unwrap_or("a field is invalid"))
        })
    }

    /// Returns the builder of credentials from the metadata server.
    fn machine(&self) -> mds::Builder {
        let mut builder = mds::Builder::default();
        if let Source::Machine { host: Some(host), .. } = &self.source {
            builder = builder.with_endpoint(format!("http://{host}"));
        }
        if self.scopes.is_empty() { builder } else { builder.with_scopes(self.scopes.clone()) }
    }

    /// Reports whether the credentials have `"disable_oauth": true`, as keys for emulators do.
    pub fn disables_oauth(&self) -> bool {
        let document = self.read_json(&mut Files::default()).ok().flatten();
        document.is_some_and(|it| it.get("disable_oauth") == Some(&Value::Bool(true)))
    }

    /// Reads the JSON of the credentials. Returns `None` for the machine's identity.
    fn read_json(&self, files: &mut Files) -> Result<Option<Value>, String> {
        let text = match &self.source {
            Source::File(path) => files.text(path).map_err(|it| it.to_string())?,
            Source::Text(text, _) => text.read(files),
            Source::Machine { .. } => return Ok(None),
        };
        // A parameter of the API may have the byte order mark of the file that it came from.
        serde_json::from_str(plugin_api::text::trim(text.expose())).map(Some).map_err(|error| {
            format!("line {} is not valid JSON; use the file as Google provides it", error.line())
        })
    }

    /// Reads and checks the JSON of the credentials. Returns `None` for the machine's identity.
    fn checked_json(&self, files: &mut Files) -> Result<Option<Value>, String> {
        let Some(mut document) = self.read_json(files)? else { return Ok(None) };

        let found = type_of(&document);
        if !TYPES.contains(&found) {
            return Err(format!("its field \"type\" must be one of {}", TYPES.join(", ")));
        }
        if let Some((only, rule)) = &self.only_type
            && only != found
        {
            return Err(format!("its type is {found}, which {rule} does not permit"));
        }

        let is_account = found == "service_account";
        // The library's error for a damaged key may quote the key.
        for pointer in ["/private_key", "/source_credentials/private_key"] {
            if let Some(Value::String(key)) = document.pointer_mut(pointer) {
                *key = as_pkcs8(key).ok_or("its private key is damaged; create a new key")?;
            }
        }

        // The library demands this field of a service account, and does not use it.
        if is_account && let Some(fields) = document.as_object_mut() {
            fields.entry("project_id").or_insert("".into());
        }
        Ok(Some(document))
    }
}

/// Converts a private key to PKCS#8 in PEM, the only form that Google's library reads.
fn as_pkcs8(pem: &str) -> Option<String> {
    /// The version of PKCS#8, and the algorithm RSA, in DER.
    const RSA: &[u8] = b"\x02\x01\x00\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00";
    let PrivateKeyDer::Pkcs1(key) = tls::private_key(pem.as_bytes(), Some("")).ok()? else {
        return Some(tls::private_key_pem(pem.as_bytes(), Some("")).ok()?.as_str().to_owned());
    };

    let content = [RSA, &der_element(DER_OCTET_STRING, key.secret_pkcs1_der())?].concat();
    Some(tls::pem_encode("PRIVATE KEY", &der_element(DER_SEQUENCE, &content)?))
}

/// Encodes an element of DER with a length of two bytes. Returns `None` if the content is longer.
fn der_element(tag: u8, content: &[u8]) -> Option<Vec<u8>> {
    let length = u16::try_from(content.len()).ok()?.to_be_bytes();
    // 0x82 announces that two bytes of length follow.
    Some([&[tag, 0x82], &length, content].concat())
}

fn type_of(document: &Value) -> &str {
    document.get("type").and_then(Value::as_str).unwrap_or_default()
}
