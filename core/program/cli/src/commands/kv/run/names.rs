//! Recognizes the variables that hold credentials, or that decide where a client sends its token.

use client::settings::PREFIXES;

/// Credentials that a request with the token may need, without their prefix.
const SESSION_CREDENTIALS: &str =
    "TOKEN TOKEN_PATH MFA HEADERS CLIENT_CERT CLIENT_KEY TLS_KEY_PASSPHRASE";
/// Ends of the names of other credentials, such as `VAULT_LDAP_PASSWORD`.
const CREDENTIAL_ENDS: [&str; 5] = ["_TOKEN", "_TOKEN_ID", "_PASSWORD", "_SECRET_ID", "_JWT"];
/// Words in the names of the settings with which clients of Vault choose and verify a server.
const CONNECTION_WORDS: &str = "ADDR ADDRESS URL URI HOST PORT SRV PROXY HEADERS NAMESPACE CA CACERT \
    CAPATH SSL TLS VERIFY CONFIG NODE";
/// Settings of common libraries for proxies.
const PROXY_VARIABLES: &str = "HTTP_PROXY HTTPS_PROXY ALL_PROXY NO_PROXY";
/// Settings of common libraries for TLS and name resolution.
const NETWORK_VARIABLES: &str = "SSL_CERT_FILE SSL_CERT_DIR \
    SSLKEYLOGFILE OPENSSL_CONF CURL_CA_BUNDLE CURL_HOME WGETRC REQUESTS_CA_BUNDLE PYTHONHTTPSVERIFY \
    NODE_EXTRA_CA_CERTS NODE_TLS_REJECT_UNAUTHORIZED HOSTALIASES LOCALDOMAIN RES_OPTIONS";
/// Options of runtimes, which can set a proxy or load code, among much else.
const RUNTIME_VARIABLES: &str = "JAVA_OPTS JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS \
    NODE_OPTIONS GODEBUG PYTHONPATH RUBYOPT PERL5OPT XDG_CONFIG_HOME";

/// Reports whether the program must not inherit a variable of the caller.
pub(super) fn is_withheld(name: &str, passes_token: bool) -> bool {
    match setting(name) {
        Some(setting) if is_listed(SESSION_CREDENTIALS, setting) => !passes_token,
        Some(_) => CREDENTIAL_ENDS.iter().any(|end| name.ends_with(end)),
        None => false,
    }
}

/// Reports whether a variable holds the token of a client.
pub(super) fn is_token(name: &str) -> bool {
    setting(name) == Some("TOKEN")
}

/// Reports whether a variable selects the proxy of common libraries.
pub(super) fn selects_proxy(name: &str) -> bool {
    is_listed(PROXY_VARIABLES, name)
}

/// Reports whether a variable changes how common libraries find or verify a server.
pub(super) fn configures_network(name: &str) -> bool {
    is_listed(NETWORK_VARIABLES, name)
}

/// Reports whether clients of Vault choose or verify their server with a variable.
pub(super) fn redirects(name: &str) -> bool {
    setting(name).is_some_and(|it| it.split('_').any(|word| is_listed(CONNECTION_WORDS, word)))
}

/// Reports whether a variable is a setting of a client of Vault, or of its runtime.
pub(super) fn configures_client(name: &str) -> bool {
    setting(name).is_some() || is_listed(RUNTIME_VARIABLES, name)
}

/// Returns the name of a variable without `STRONGROOM_`, `BAO_` or `VAULT_`. Returns `None` if it
/// has none of these prefixes.
fn setting(name: &str) -> Option<&str> {
    PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix))
}

/// Reports whether a list of names, separated by spaces, contains `name`. Ignores case, because
/// Python reads the variables for proxies in any case.
fn is_listed(list: &str, name: &str) -> bool {
    list.split(' ').any(|it| it.eq_ignore_ascii_case(name))
}
