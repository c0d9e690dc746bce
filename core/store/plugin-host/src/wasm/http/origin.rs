//! The origins of a grant "http", and the requests that they allow.

use ::http::{Method, Uri, uri::Scheme};

use crate::wasm::addresses::{ip_literal, is_denied};

/// An origin (scheme, host and port) to which the plugin may send requests.
#[derive(Debug)]
pub(super) struct Origin {
    scheme: Scheme,
    host: String,
    port: u16,
    /// HTTP methods that the plugin may use at this origin. Empty allows all.
    methods: Vec<Method>,
}

impl Origin {
    /// Parses an origin of a grant that allows these methods.
    pub(super) fn parse(text: &str, methods: &[String]) -> Result<Self, String> {
        let uri: Uri = text.parse().map_err(|_bad| format!("\"{text}\" is not an origin"))?;
        let (Some(scheme), Some(host)) = (uri.scheme(), uri.host()) else {
            return Err(format!(
                "\"{text}\" needs a scheme and a host, as in https://kms.example.com"
            ));
        };
        let Some(port) = port(&uri) else {
            return Err(format!("\"{text}\" is neither http nor https"));
        };
        if !matches!(uri.path(), "" | "/") || uri.query().is_some() {
            return Err(format!("\"{text}\" has a path; an origin ends after the host and port"));
        }

        // The URL parser also accepts addresses in other forms, such as a single number.
        let url = reqwest::Url::parse(text).ok();
        let normalized_host = url.as_ref().and_then(|url| url.host_str()).unwrap_or(host);
        if ip_literal(normalized_host).is_some_and(is_denied) {
            let why = "is a link-local or metadata address, which no plugin may reach";
            return Err(format!("\"{text}\" {why}"));
        }

        Ok(Self {
            scheme: scheme.clone(),
            host: host.to_ascii_lowercase(),
            port,
            methods: methods.iter().map(|name| parse_method(name)).collect::<Result<_, _>>()?,
        })
    }

    /// Reports whether a request goes to this origin and has an allowed method.
    pub(super) fn allows(&self, method: &Method, uri: &Uri) -> bool {
        let host = uri.host().map(str::to_ascii_lowercase);
        uri.scheme() == Some(&self.scheme)
            && host.as_deref() == Some(&self.host)
            && port(uri) == Some(self.port)
            && (self.methods.is_empty() || self.methods.contains(method))
            && !ip_literal(&self.host).is_some_and(is_denied)
    }
}

/// Returns the origin of a request for the log, without the path, which may contain a secret.
pub(super) fn origin_for_log(uri: &Uri) -> String {
    let scheme = uri.scheme_str().unwrap_or_default();
    let port = uri.port().map(|port| format!(":{port}")).unwrap_or_default();
    format!("{scheme}://{}{port}", uri.host().unwrap_or_default())
}

fn parse_method(name: &str) -> Result<Method, String> {
    Method::from_bytes(name.to_ascii_uppercase().as_bytes())
        .map_err(|_bad| format!("\"{name}\" is not a method"))
}

/// Returns the port of a URI, or `None` if its scheme is neither `http` nor `https`.
fn port(uri: &Uri) -> Option<u16> {
    let default = match uri.scheme_str() {
        Some("https") => 443,
        Some("http") => 80,
        _ => return None,
    };
    Some(uri.port_u16().unwrap_or(default))
}
