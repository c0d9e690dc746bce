//! `sys/config/cors`: the web pages that may send requests to the server.

use std::sync::Arc;

use bytes::Bytes;
use sdk::{
    Context, Error, JsonSchema, Nothing, Parse, PathAuth, Reply, Result, Routes, View, decode,
    encode,
};
use serde::{Deserialize, Serialize};

use crate::Services;

const KEY: &str = "sys/config/cors";

/// Maximum number of origins, and of further headers.
const ENTRIES_MAX: usize = 256;
const ENTRY_BYTES_MAX: usize = 300;

/// Request headers that pages may always send.
const STANDARD_HEADERS: [&str; 10] = [
    "Content-Type",
    "X-Requested-With",
    "X-Vault-AWS-IAM-Server-ID",
    "X-Vault-MFA",
    "X-Vault-No-Request-Forwarding",
    "X-Vault-Wrap-Format",
    "X-Vault-Wrap-TTL",
    "X-Vault-Policy-Override",
    "Authorization",
    "X-Vault-Token",
];

/// The stored settings of cross-origin resource sharing.
#[derive(Debug, Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub struct Cors {
    /// Origins that may send requests, such as `https://app.example.com`, or only `*` for all.
    allowed_origins: Vec<String>,
    /// Allowed request headers, in addition to the standard ones.
    allowed_headers: Vec<String>,
    /// Whether browsers may send cookies and client certificates.
    pub allow_credentials: bool,
}

#[derive(Deserialize, JsonSchema)]
struct Settings {
    #[serde(flatten)]
    cors: Cors,
    /// Must be true if it is given. A delete request disables CORS.
    #[schemars(extend("x-keeps-null" = true))]
    enable: Option<bool>,
    /// The field of the read. While CORS is enabled, it must not be false.
    #[schemars(extend("x-keeps-null" = true))]
    enabled: Option<bool>,
}

#[derive(JsonSchema, Serialize)]
struct Shown {
    /// Whether CORS is enabled.
    enabled: bool,
    /// Origins that may send requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    allowed_origins: Option<Vec<String>>,
    /// All allowed request headers.
    #[serde(skip_serializing_if = "Option::is_none")]
    allowed_headers: Option<Vec<String>>,
    /// Whether browsers may send cookies and client certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    allow_credentials: Option<bool>,
}

impl Cors {
    /// Reads the settings from the view of the root namespace. Returns `None` if CORS is disabled.
    pub async fn read(view: &dyn View) -> Result<Option<Arc<Self>>> {
        view.get_parsed(KEY).await
    }

    /// Reports whether pages of this origin may send requests.
    pub fn allows(&self, origin: &str) -> bool {
        self.allowed_origins.iter().any(|it| it == "*" || it.eq_ignore_ascii_case(origin))
    }

    /// Returns all request headers that pages may send.
    pub fn headers(&self) -> Vec<String> {
        let standard = STANDARD_HEADERS.into_iter().map(str::to_owned);
        standard.chain(self.allowed_headers.iter().cloned()).collect()
    }

    fn check(&self) -> Result<()> {
        let origins = &self.allowed_origins;
        if origins.is_empty() {
            return Err(Error::invalid(
                "allowed_origins: at least one origin or the wildcard must be provided",
            ));
        }

        let has_wildcard = origins.iter().any(|origin| origin == "*");
        if has_wildcard && origins.len() > 1 {
            return Err(Error::invalid(
                "to allow all origins the '*' must be the only value for allowed_origins",
            ));
        }
        if has_wildcard && self.allow_credentials {
            return Err(Error::invalid(
                "allow_credentials would let every page act for its visitors; list the allowed_origins",
            ));
        }

        check_list("allowed_origins", origins, |byte| byte.is_ascii_graphic())?;
        check_list("allowed_headers", &self.allowed_headers, is_allowed_in_header_name)
    }
}

impl Parse for Cors {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        decode(key, &value)
    }
}

fn is_allowed_in_header_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-_.*".contains(&byte)
}

fn check_list(field: &str, entries: &[String], is_allowed: fn(u8) -> bool) -> Result<()> {
    let is_valid =
        |it: &String| (1..=ENTRY_BYTES_MAX).contains(&it.len()) && it.bytes().all(is_allowed);
    if entries.len() <= ENTRIES_MAX && entries.iter().all(is_valid) {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "{field} must have at most {ENTRIES_MAX} entries of 1 to {ENTRY_BYTES_MAX} characters, \
         written as in an HTTP header and without spaces"
    )))
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("config/cors", "Reads, sets or disables cross-origin resource sharing (CORS).")
        .auth(PathAuth::Sudo)
        .read(read)
        .write(write)
        .delete(delete);
}

async fn read(_: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Shown>> {
    let cors = Cors::read(cx.view).await?;
    let shown = Shown {
        enabled: cors.is_some(),
        allowed_origins: cors.as_ref().map(|cors| cors.allowed_origins.clone()),
        allowed_headers: cors.as_ref().map(|cors| cors.headers()),
        allow_credentials: cors.map(|cors| cors.allow_credentials),
    };
    Ok(Reply::new(&shown)?.with_top_level_data())
}

async fn write(_: &Services, cx: Context<'_>, input: Settings) -> Result<Reply> {
    let Settings { cors, enable, enabled } = input;
    if enable == Some(false) {
        return Err(Error::invalid("enable must be true; delete sys/config/cors to disable CORS"));
    }
    if enabled == Some(false) && Cors::read(cx.view).await?.is_some() {
        return Err(Error::invalid("enabled must be true; delete sys/config/cors to disable CORS"));
    }

    store(cx.view, cors)?;
    Ok(Reply::none())
}

/// Enables CORS in the view of the root namespace.
pub fn import(
    view: &dyn View,
    allowed_origins: Vec<String>,
    allowed_headers: Vec<String>,
    allow_credentials: bool,
) -> Result<()> {
    store(view, Cors { allowed_origins, allowed_headers, allow_credentials })
}

fn store(view: &dyn View, mut cors: Cors) -> Result<()> {
    // A client may write back what it has read.
    let is_standard = |name: &str| STANDARD_HEADERS.iter().any(|it| it.eq_ignore_ascii_case(name));
    cors.allowed_headers.retain(|name| !is_standard(name));

    cors.check()?;
    view.put(KEY, encode(KEY, &cors)?)
}

async fn delete(_: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    cx.view.delete(KEY)?;
    Ok(Reply::none())
}
