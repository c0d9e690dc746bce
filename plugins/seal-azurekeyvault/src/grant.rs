//! Authorizes and sends the requests of a sandboxed plugin that has a grant "azure-key-vault".
//!
//! A grant lets the plugin use one key. The server adds the access token to each request.

use std::sync::Arc;

use ::http::{HeaderValue, Method, Request, Response, StatusCode, header};
use bytes::Bytes;
use cloud::cache::{Cache, Expiring};
use outbound::{BoundedClient, Limits, Pause, Resolver};
use plugin_api::{Error, ErrorKind, Op, Result, Secret, Setting, Settings};

use crate::{
    config::{API_VERSION, Config, DECLARATION},
    credential::{credential, scope, unusable},
    error::{convert, note_pause},
    http::HttpClients,
};

/// A key in Azure Key Vault, with the settings and the identities of the `azurekeyvault` seal.
pub struct GrantedVaultKey {
    vault: Arc<Vault>,
    token: Cache<Secret<String>>,
}

/// The connections to the vault and to the services that issue its access tokens.
struct Vault {
    config: Config,
    client: BoundedClient,
    login_clients: HttpClients,
    /// Pause that a response of Azure has requested.
    pause: Pause,
}

// === impl GrantedVaultKey ===

impl GrantedVaultKey {
    /// The settings of a grant, which are those of the seal.
    pub const SETTINGS: &[Setting] = DECLARATION.settings;

    /// Reads the settings of a grant and the files of its credential. Sends no request.
    pub fn new(settings: Settings, environment: &dyn Fn(&str) -> Option<String>) -> Result<Self> {
        let config = Config::from_settings(settings, environment)?;

        let login_clients = HttpClients::new(&config.network)?;
        // The credential is created here only to report unusable files early.
        credential(&config, &login_clients).map_err(unusable)?;

        let network = &config.network;
        let trust = outbound::trust(network.ca_file.as_deref(), "the setting \"tls_ca_file\"")?;
        let proxies = network.proxies.clone();
        let client = BoundedClient::with_resolver(
            Resolver::ForProviders,
            trust,
            None,
            proxies,
            Limits::default(),
        )?;

        let vault = Arc::new(Vault { config, client, login_clients, pause: Pause::default() });
        let source = Arc::clone(&vault);
        let token = Cache::new(move || Arc::clone(&source).new_token());
        Ok(Self { vault, token })
    }

    /// Returns the URL of the vault.
    pub fn url(&self) -> &str {
        &self.vault.config.vault_url
    }

    /// Returns the name of the key.
    pub fn id(&self) -> &str {
        &self.vault.config.key_name
    }

    /// Sends a request once, with an access token. An empty body means GET. The caller must have
    /// checked `path`, which continues the URL of the key.
    pub async fn send(&self, op: Op, path: &str, body: String) -> Result<Response<Bytes>> {
        self.vault.pause.wait(op, "Azure").await?;
        let token = self.token.get().await?;

        let response = self.vault.send(path, Some(&token), body).await?;
        if response.status() == StatusCode::UNAUTHORIZED {
            self.token.note_rejection();
        }
        Ok(response)
    }
}

// === impl Vault ===

impl Vault {
    /// Gets an access token with a new credential, which reads its files again.
    async fn new_token(self: Arc<Self>) -> Result<Expiring<Secret<String>>> {
        let scope = self.ask_for_scope().await?;
        let credential = credential(&self.config, &self.login_clients).map_err(unusable)?;

        let token = credential.get_token(&[scope.as_str()], None).await.map_err(|error| {
            note_pause(&self.pause, &error);
            convert(&self.config.vault_url, ErrorKind::InvalidArgument, &error)
        })?;
        Ok((Secret::new(token.token.secret().to_owned()), Some(token.expires_on.into())))
    }

    /// Returns the scope that the vault names when it rejects a request without a token.
    async fn ask_for_scope(&self) -> Result<String> {
        let url = &self.config.vault_url;
        let response = self.send("", None, String::new()).await?;

        scope(&self.config, url, response.headers()).ok_or_else(|| {
            let message = format!(
                "{url} has answered with status {}, and not like a key vault; if this persists, \
                 check \"vault_name\" and \"resource\"",
                response.status().as_u16()
            );
            Error::new(ErrorKind::Unavailable, message).maybe_applied()
        })
    }

    /// Sends one request for `path` below the URL of the key. An empty body means GET.
    async fn send(
        &self,
        path: &str,
        token: Option<&Secret<String>>,
        body: String,
    ) -> Result<Response<Bytes>> {
        let Config { vault_url, key_name, api_version, .. } = &self.config;
        let version = api_version.as_deref().unwrap_or(API_VERSION);
        let mut request = Request::builder()
            .method(if body.is_empty() { Method::GET } else { Method::POST })
            .uri(format!("{vault_url}/keys/{key_name}{path}?api-version={version}"))
            .header(header::CONTENT_TYPE, "application/json");

        if let Some(token) = token {
            let bearer = HeaderValue::try_from(format!("Bearer {}", token.expose()));
            let mut bearer = bearer.map_err(unusable)?;
            bearer.set_sensitive(true);
            request = request.header(header::AUTHORIZATION, bearer);
        }

        let request = request.body(Bytes::from(body));
        let request = request.map_err(|error| Error::config(format!("{vault_url}: {error}")))?;
        let response = self.client.send(request).await?;

        let header = |name| response.headers().get(name)?.to_str().ok();
        self.pause.note(response.status().as_u16(), header);
        Ok(response)
    }
}
