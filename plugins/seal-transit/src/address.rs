//! The setting `address`: a URL or a Unix socket.

use std::path::PathBuf;

use plugin_api::{
    Result, Settings,
    settings::{invalid, with_default_host},
};
use reqwest::Url;

/// Address of the transit server, or of an agent that forwards requests to it.
pub(crate) struct Address {
    /// URL to which the paths of the API are appended.
    pub(crate) url: Url,
    /// Unix socket that replaces the host of the URL.
    pub(crate) socket: Option<PathBuf>,
}

impl Address {
    /// Reads the setting `address`. It has no default, because Vault's default is usually the
    /// sealed server itself.
    pub(crate) fn take(settings: &mut Settings) -> Result<Self> {
        let text = with_default_host(&settings.take("address").unwrap_or_default());
        let socket = text.trim().strip_prefix("unix://").filter(|path| !path.is_empty());
        let url = Url::parse(if socket.is_some() { "http://localhost" } else { &text }).ok();

        match url.filter(is_plain_http_url) {
            Some(url) => Ok(Self { url, socket: socket.map(PathBuf::from) }),
            // The text may contain a password.
            None => invalid(
                "address",
                "must be a URL such as https://vault.example.com:8200 or unix:///run/agent.sock, \
                 without a user or a query",
            ),
        }
    }

    /// Returns the address for messages.
    pub(crate) fn name(&self) -> String {
        match &self.socket {
            Some(path) => format!("unix://{}", path.display()),
            None => self.url.origin().ascii_serialization(),
        }
    }
}

fn is_plain_http_url(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
        && url.username().is_empty()
        && url.password().is_none()
        && url.query().is_none()
}
