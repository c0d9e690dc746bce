//! The DNS queries and HTTP requests that verify a challenge (RFC 8555, section 8).
//!
//! No problem quotes the content of an answer, because the client may not be allowed to read it.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use crypto::hash::sha256;
use dial::http::DialSettings;
use hickory_resolver::{
    TokioResolver,
    config::{LookupIpStrategy, NameServerConfig, ResolveHosts, ResolverConfig},
    net::{NetError, runtime::TokioRuntimeProvider},
    proto::rr::RData,
};
use http::{Request, Response, StatusCode, header};
use outbound::{BoundedClient, Limits, Proxies};
use serde::{Deserialize, Serialize};
use tls::Verification;
use url::{Host, Url};

use super::{
    addresses::AddressRules,
    identifier::Identifier,
    problem::{Cause, Problem},
};

/// Time limit for one challenge. The client waits for the result, and lego does so for 15 s.
const TIME_MAX: Duration = Duration::from_secs(12);
/// Maximum number of redirects of `http-01`.
const REDIRECTS_MAX: usize = 10;
/// Maximum length of the URL in a redirect.
const URL_BYTES_MAX: usize = 2000;
/// Limits of each request of `http-01`. All addresses of a name share the time for the connection.
const LIMITS: Limits = Limits {
    connect_timeout: Duration::from_secs(8),
    timeout: TIME_MAX,
    response_bytes_max: 64 << 10,
    redirects_max: 0,
};

type Result<T> = std::result::Result<T, Problem>;

/// The type of a challenge.
#[derive(Clone, Copy, Deserialize, Eq, PartialEq, Serialize)]
pub(super) enum Method {
    #[serde(rename = "http-01")]
    Http,
    #[serde(rename = "dns-01")]
    Dns,
}

impl Method {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Http => "http-01",
            Self::Dns => "dns-01",
        }
    }
}

/// One challenge with the settings for its verification.
pub(super) struct Validation<'a> {
    /// The name or address, without a wildcard.
    pub(super) identifier: Identifier,
    pub(super) token: &'a str,
    /// The text that the client must publish.
    pub(super) key_authorization: String,
    /// The DNS server, or `None` for those of the system.
    pub(super) dns_server: Option<SocketAddr>,
    pub(super) addresses: AddressRules,
}

impl Validation<'_> {
    /// Fails unless the client has published the key authorization.
    pub(super) async fn run(&self, method: Method) -> Result<()> {
        let verifying = async {
            let resolver = self.resolver().map_err(|_| {
                Cause::Dns.problem("the server cannot read its DNS settings; set dns_resolver")
            })?;
            match method {
                Method::Http => self.check_http(&resolver).await,
                Method::Dns => self.check_dns(&resolver).await,
            }
        };

        tokio::time::timeout(TIME_MAX, Box::pin(verifying))
            .await
            .unwrap_or_else(|_| Err(self.timed_out(method)))
    }

    fn timed_out(&self, method: Method) -> Problem {
        let (cause, service) = match method {
            Method::Http => (Cause::Connection, "port 80 and the DNS server"),
            Method::Dns => (Cause::Dns, "the DNS server"),
        };

        let name = &self.identifier;
        let limit = TIME_MAX.as_secs();
        cause.problem(format!("no answer for {name} within {limit} s; check {service}"))
    }

    /// Creates a resolver with an empty cache, because the client has just changed its records.
    fn resolver(&self) -> std::result::Result<TokioResolver, NetError> {
        let mut builder = match self.dns_server {
            Some(address) => {
                let mut server = NameServerConfig::udp_and_tcp(address.ip());
                server.connections.iter_mut().for_each(|it| it.port = address.port());
                let config = ResolverConfig::from_name_servers(vec![server]);
                let provider = TokioRuntimeProvider::default();
                let mut builder = TokioResolver::builder_with_config(config, provider);
                builder.options_mut().use_hosts_file = ResolveHosts::Never;
                builder
            }
            None => TokioResolver::builder_tokio()?,
        };

        builder.options_mut().ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
        builder.build()
    }

    async fn check_dns(&self, resolver: &TokioResolver) -> Result<()> {
        // The final dot keeps the resolver from appending the search domains of the system.
        let name = format!("_acme-challenge.{}.", self.identifier);
        let found = resolver.txt_lookup(name.as_str()).await;
        let found = found.map_err(|error| lookup_failed("TXT record", &name, &error))?;

        let expected = jose::base64url(&sha256(self.key_authorization.as_bytes()));
        if found.answers().iter().any(|record| has_text(&record.data, &expected)) {
            return Ok(());
        }
        Err(Cause::IncorrectResponse.problem(format!(
            "no TXT record of {name} has the expected value; wait until DNS has the new record"
        )))
    }

    async fn check_http(&self, resolver: &TokioResolver) -> Result<()> {
        let host = match &self.identifier {
            Identifier::Ip(address) if address.is_ipv6() => format!("[{address}]"),
            other => other.to_string(),
        };
        let first = format!("http://{host}/.well-known/acme-challenge/{}", self.token);
        let wrong = |what: &str| Cause::IncorrectResponse.problem(format!("{first} {what}"));

        let mut url = Url::parse(&first).map_err(|_| wrong("is not a valid URL"))?;
        for _ in 0..=REDIRECTS_MAX {
            let response = self.get(resolver, &url).await?;
            let status = response.status();
            if status.is_redirection() {
                url = redirect(&url, &response).ok_or_else(|| {
                    wrong("has an invalid redirect; use HTTP or HTTPS with the port 80 or 443")
                })?;
            } else if status != StatusCode::OK {
                return Err(wrong(&format!("answered with status {}", status.as_u16())));
            } else if response.body().trim_ascii() != self.key_authorization.as_bytes() {
                return Err(wrong("did not answer with the key authorization"));
            } else {
                return Ok(());
            }
        }
        Err(wrong(&format!("has more than {REDIRECTS_MAX} redirects")))
    }

    /// Sends one request, without a proxy. The HTTP client gets the checked addresses and resolves
    /// nothing itself. So a second DNS answer cannot lead it to a forbidden address (DNS
    /// rebinding).
    async fn get(&self, resolver: &TokioResolver, url: &Url) -> Result<Response<Bytes>> {
        let host = url.host_str().unwrap_or_default();
        let mut addresses = match url.host() {
            Some(Host::Ipv4(address)) => vec![address.into()],
            Some(Host::Ipv6(address)) => vec![address.into()],
            Some(Host::Domain(_)) | None => {
                let found = resolver.lookup_ip(format!("{}.", host.trim_end_matches('.'))).await;
                found.map_err(|error| lookup_failed("address", host, &error))?.iter().collect()
            }
        };

        addresses.retain(|address| self.addresses.allow(*address));
        if addresses.is_empty() {
            return Err(Cause::RejectedIdentifier.problem(format!(
                "{host} resolved to a disallowed ip range; use dns-01, or change the ranges in \
                 config/acme"
            )));
        }

        let sockets: Vec<_> = addresses.into_iter().map(|it| SocketAddr::new(it, 0)).collect();
        let request = Request::get(url.as_str()).header(header::USER_AGENT, "strongroom-acme");
        let request = request.body(Bytes::new());
        let request = request.map_err(|_| Cause::Connection.problem("the URL is not valid"))?;

        let sending = async {
            // TLS is not verified, because a server that asks for its first certificate has no
            // valid one.
            let builder = outbound::builder_with(Verification::Off, None)?;
            let builder = builder.dial_addresses(move |_| std::future::ready(Ok(sockets.clone())));
            let proxies = Proxies::from_environment(&|_| None)?;
            BoundedClient::from_builder(builder, proxies, LIMITS)?.send(request).await
        };
        sending.await.map_err(|error| Cause::Connection.problem(error.message))
    }
}

/// Reports whether a record is a TXT record with exactly this text.
fn has_text(data: &RData, expected: &str) -> bool {
    matches!(data, RData::TXT(text) if text.txt_data.concat() == expected.as_bytes())
}

/// Returns the target of a redirect. Other ports than those of web servers are refused.
fn redirect(from: &Url, response: &Response<Bytes>) -> Option<Url> {
    let target = from.join(response.headers().get(header::LOCATION)?.to_str().ok()?).ok()?;
    let is_allowed = matches!(target.scheme(), "http" | "https")
        && matches!(target.port_or_known_default(), Some(80 | 443))
        && target.username().is_empty()
        && target.password().is_none()
        && target.as_str().len() <= URL_BYTES_MAX;
    is_allowed.then_some(target)
}

fn lookup_failed(what: &str, name: &str, error: &NetError) -> Problem {
    Cause::Dns.problem(match error.is_no_records_found() {
        true => format!("DNS has no {what} for {name}"),
        false => format!("the DNS server gave no usable answer for the {what} of {name}"),
    })
}
