//! The configuration files of `kubectl`, in YAML or JSON.

use std::{collections::BTreeMap, path::Path};

use base64::{Engine, engine::general_purpose::STANDARD};
use outbound::Proxies;
use plugin_api::{Error, Result, Secret};
use serde::{Deserialize, de::IgnoredAny};
use tls::{Identity, Trust};
use watched::Files;

use crate::settings::{Settings, Token, bearer, read, read_text, watch_token};

mod aliases;
#[cfg(test)]
mod tests;

/// Keys of a user that select a login which this client lacks.
const OTHER_LOGINS: [&str; 4] = ["exec", "auth-provider", "username", "as"];

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Kubeconfig {
    current_context: Option<String>,
    contexts: Option<Vec<Named<Context>>>,
    clusters: Option<Vec<Named<Cluster>>>,
    users: Option<Vec<Named<User>>>,
}

/// An item of `contexts`, `clusters` or `users`.
#[derive(Deserialize)]
struct Named<T> {
    name: String,
    #[serde(rename = "context", alias = "cluster", alias = "user")]
    value: T,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Context {
    cluster: String,
    user: String,
    namespace: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Cluster {
    server: String,
    certificate_authority: String,
    certificate_authority_data: String,
    insecure_skip_tls_verify: bool,
    tls_server_name: String,
    proxy_url: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct User {
    token: Option<String>,
    #[serde(rename = "tokenFile")]
    token_file: Option<String>,
    client_certificate: String,
    client_certificate_data: String,
    client_key: String,
    client_key_data: String,
    /// The remaining keys, among which [`OTHER_LOGINS`] are refused.
    #[serde(flatten)]
    other: BTreeMap<String, Option<IgnoredAny>>,
}

/// Reads the settings of the current context of a kubeconfig file. Blocks the thread.
pub(crate) fn settings(files: &mut Files, path: &Path) -> Result<Settings> {
    let content = read_text(files, path, "kubeconfig")?;
    let folder = path.parent().unwrap_or(path);
    parse(content.expose().as_bytes())
        .and_then(|file| file.settings(files, folder))
        .map_err(|error| Error::config(format!("kubeconfig {}: {}", path.display(), error.message)))
}

fn parse(content: &[u8]) -> Result<Kubeconfig> {
    // The message of the parser may quote a token, so the error has only the position.
    let failed = |error: serde_norway::Error| {
        let line = error.location().map_or(1, |location| location.line());
        Error::config(format!(
            "line {line} is not valid; check the file with \"kubectl config view\""
        ))
    };

    if !aliases::fits(content).map_err(failed)? {
        let limit = aliases::EXPANDED_BYTES_MAX;
        return Err(Error::config(format!(
            "its aliases expand to more than {limit} bytes; remove them"
        )));
    }
    serde_norway::from_slice(content).map_err(failed)
}

impl Kubeconfig {
    /// Returns the settings of the current context. Paths in the file are relative to `folder`.
    fn settings(self, files: &mut Files, folder: &Path) -> Result<Settings> {
        let current = self.current_context.filter(|name| !name.is_empty()).ok_or_else(|| {
            Error::config("current-context is not set; run \"kubectl config use-context\"")
        })?;
        let context = find(self.contexts, "context", &current)?;
        let cluster = find(self.clusters, "cluster", &context.cluster)?;

        // Like kubectl, the client sends no credentials over plain HTTP.
        let is_anonymous = context.user.is_empty() || cluster.server.starts_with("http://");
        let user =
            if is_anonymous { User::default() } else { find(self.users, "user", &context.user)? };
        user.check_login()?;
        let identity = user.identity(files, folder)?;
        let token = user.into_token(folder)?;

        Ok(Settings {
            server: cluster.server.trim_end_matches('/').to_owned(),
            trust: cluster.trust(files, folder)?,
            trusts_system: cluster.certificate_authority.is_empty()
                && cluster.certificate_authority_data.is_empty(),
            identity,
            token,
            proxy: cluster.proxy()?,
            namespace: context.namespace.filter(|name| !name.is_empty()),
        })
    }
}

impl Cluster {
    fn trust(&self, files: &mut Files, folder: &Path) -> Result<Trust> {
        if self.insecure_skip_tls_verify {
            let text = "insecure-skip-tls-verify is not supported; set certificate-authority";
            return Err(Error::config(text));
        }
        if !self.tls_server_name.is_empty() {
            return Err(Error::config("tls-server-name is not supported; use this name in server"));
        }

        let data = &self.certificate_authority_data;
        let file = &self.certificate_authority;
        match content(files, "certificate-authority", data, file, folder)? {
            Some(pem) => Trust::from_pem(pem.expose())
                .map_err(|error| Error::config(format!("certificate-authority: {error}"))),
            None => outbound::trust(None, "certificate-authority"),
        }
    }

    /// Returns the proxy of `proxy-url`, which is parsed like the variable `ALL_PROXY`.
    fn proxy(&self) -> Result<Option<Proxies>> {
        if self.proxy_url.is_empty() {
            return Ok(None);
        }
        Proxies::from_environment(&|name| (name == "ALL_PROXY").then(|| self.proxy_url.clone()))
            .map(Some)
            .map_err(|_| Error::config("proxy-url must be a URL such as http://proxy:3128"))
    }
}

impl User {
    /// Fails if the user has a kind of login that this client lacks.
    fn check_login(&self) -> Result<()> {
        let is_set = |key: &&str| self.other.get(*key).is_some_and(Option::is_some);
        if let Some(key) = OTHER_LOGINS.into_iter().find(is_set) {
            return Err(Error::config(format!(
                "a user with \"{key}\" is not supported; use token, tokenFile or client-certificate"
            )));
        }
        Ok(())
    }

    fn identity(&self, files: &mut Files, folder: &Path) -> Result<Option<Identity>> {
        let data = &self.client_certificate_data;
        let file = &self.client_certificate;
        let chain = content(files, "client-certificate", data, file, folder)?;
        let key = content(files, "client-key", &self.client_key_data, &self.client_key, folder)?;

        match (chain, key) {
            (None, None) => Ok(None),
            (Some(chain), Some(key)) => Identity::from_pem(chain.expose(), key.expose(), None)
                .map(Some)
                .map_err(|error| Error::config(format!("client-certificate: {error}"))),
            _ => Err(Error::config("set both client-certificate and client-key, or neither")),
        }
    }

    /// Returns the bearer token. `tokenFile` takes precedence over `token`.
    fn into_token(self, folder: &Path) -> Result<Option<Token>> {
        if let Some(file) = self.token_file.filter(|file| !file.is_empty()) {
            return watch_token(folder.join(file)).map(Some);
        }

        let Some(token) = self.token.filter(|token| !token.is_empty()) else { return Ok(None) };
        let header =
            bearer(token.as_bytes()).ok_or_else(|| Error::config("token must be one line"))?;
        Ok(Some(Ok(header).into()))
    }
}

fn find<T>(list: Option<Vec<Named<T>>>, kind: &str, name: &str) -> Result<T> {
    let found = list.into_iter().flatten().find(|entry| entry.name == name);
    found
        .map(|entry| entry.value)
        .ok_or_else(|| Error::config(format!("there is no {kind} {name:?}")))
}

/// Returns the content that the setting `key` gives as Base64 `data`, or else as a `file`.
fn content(
    files: &mut Files,
    key: &str,
    data: &str,
    file: &str,
    folder: &Path,
) -> Result<Option<Secret<Vec<u8>>>> {
    if !data.is_empty() {
        let decoded = STANDARD.decode(data.split_ascii_whitespace().collect::<String>());
        let decoded = decoded.map_err(|_| Error::config(format!("{key}-data must be Base64")))?;
        return Ok(Some(Secret::new(decoded)));
    }

    if file.is_empty() {
        return Ok(None);
    }
    read(files, &folder.join(file), key).map(Some)
}
