//! Replaces the address of a provider's service by that of a proxy, for tests of network faults.

use plugin_host::{PluginSpec, SandboxGrant};

/// Address of a provider's external service in a setting or a grant: `host:port`, or a URL.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct ServiceAddress<'a> {
    /// Scheme and user in the address of a provider's service: the text before the host, such as
    /// `https://`.
    before: &'a str,
    host: &'a str,
    port: Option<&'a str>,
    /// Path and query in the address of a provider's service: the part after host and port.
    after: &'a str,
}

impl<'a> ServiceAddress<'a> {
    pub(crate) fn parse(text: &'a str) -> Self {
        let scheme_end = text.find("://").map_or(0, |at| at + 3);
        let (_, rest) = text.split_at(scheme_end);
        let authority_end = scheme_end + rest.find(['/', '?', '#']).unwrap_or(rest.len());
        let (start, after) = text.split_at(authority_end);

        let host_start = start.rfind('@').map_or(scheme_end, |at| at + 1);
        let (before, authority) = start.split_at(host_start);

        // A colon within the brackets of an IPv6 address does not begin a port.
        let port = authority.rsplit_once(':').filter(|(_, port)| !port.contains(']'));
        let (host, port) = port.map_or((authority, None), |(host, port)| (host, Some(port)));
        Self { before, host, port, after }
    }

    /// Returns the password of an address with `user:password@`.
    pub(crate) fn password(&self) -> Option<&'a str> {
        let user = self.before.split_once("://").map_or(self.before, |(_, user)| user);
        user.strip_suffix('@')?.split_once(':').map(|(_, password)| password)
    }

    /// Returns the service's `host:port`, with the usual port of the scheme if there is none.
    pub(crate) fn target(&self) -> String {
        let usual = if self.before.starts_with("https://") { "443" } else { "80" };
        format!("{}:{}", self.host, self.port.unwrap_or(usual))
    }

    /// Returns the service's address with its `host:port` replaced by that of a local proxy. The
    /// name `localhost` remains, because the certificate of the service may be for this name.
    pub(crate) fn moved_to(&self, proxy: &str) -> String {
        let (host, port) = proxy.rsplit_once(':').unwrap_or((proxy, "80"));
        let host = if self.host == "localhost" { self.host } else { host };
        format!("{}{host}:{port}{}", self.before, self.after)
    }

    /// Returns a copy of a plugin's stanza whose grants allow the proxy instead of this service.
    pub(crate) fn granted_at(&self, proxy: &str, spec: &PluginSpec) -> PluginSpec {
        let mut spec = spec.clone();
        let is_service = |address: &str| ServiceAddress::parse(address).target() == self.target();

        for grant in &mut spec.grants {
            match grant {
                SandboxGrant::Http { origins, .. } => {
                    for origin in origins.iter_mut().filter(|origin| is_service(origin)) {
                        *origin = ServiceAddress::parse(origin).moved_to(proxy);
                    }
                }
                SandboxGrant::Tcp { address, tls, .. } if is_service(address) => {
                    // The proxy passes TLS through, so the certificate still has the original name.
                    if let Some(tls) = tls {
                        tls.server_name = Some(tls.verified_name(address).to_owned());
                    }
                    *address = ServiceAddress::parse(address).moved_to(proxy);
                }
                SandboxGrant::Key(key) => {
                    if let Some(url) = key.setting("endpoint").filter(|url| is_service(url)) {
                        key.settings.set("endpoint", &ServiceAddress::parse(&url).moved_to(proxy));
                    }
                }
                _ => (),
            }
        }
        spec
    }
}

#[cfg(test)]
mod tests {
    use super::ServiceAddress;

    #[test]
    fn addresses() {
        for (text, target, moved) in [
            ("db:5432", "db:5432", "127.0.0.1:9"),
            ("http://kms", "kms:80", "http://127.0.0.1:9"),
            ("https://kms/v1?a=b:c", "kms:443", "https://127.0.0.1:9/v1?a=b:c"),
            ("https://localhost:8200", "localhost:8200", "https://localhost:9"),
            ("https://[::1]:8200/x", "[::1]:8200", "https://127.0.0.1:9/x"),
            ("https://[::1]", "[::1]:443", "https://127.0.0.1:9"),
            ("postgres://u:p@db:5432/x", "db:5432", "postgres://u:p@127.0.0.1:9/x"),
        ] {
            let address = ServiceAddress::parse(text);
            assert_eq!(address.target(), target, "{text}");
            assert_eq!(address.moved_to("127.0.0.1:9"), moved, "{text}");
        }
    }
}
