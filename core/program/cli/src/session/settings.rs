//! Client settings from flags and environment variables, and warnings about doubtful ones.

use std::env;

use client::{ClientSettings, settings::PREFIXES};
use terminal::{Args, Failure, Outcome, out, pasted};

/// Reports whether a flag or a variable names a server or an agent.
pub(super) fn has_address(args: &Args) -> bool {
    has_address_flag(args)
        || pasted::variable("ADDR").is_some_and(|address| !address.is_empty())
        || agent_address().is_some()
}

fn has_address_flag(args: &Args) -> bool {
    ["address", "agent-address"].iter().any(|name| args.flags.non_empty(name).is_some())
}

/// Returns the address of an agent in the environment.
///
/// A server address whose prefix has a higher precedence hides it. For example, `STRONGROOM_ADDR`
/// hides `VAULT_AGENT_ADDR`, so that a token for Strongroom never goes to the agent of a Vault.
fn agent_address() -> Option<String> {
    for prefix in PREFIXES {
        let agent = non_empty_variable(&format!("{prefix}AGENT_ADDR"));
        if agent.is_some() || non_empty_variable(&format!("{prefix}ADDR")).is_some() {
            return agent;
        }
    }
    None
}

fn non_empty_variable(name: &str) -> Option<String> {
    let text = env::var(name).ok()?;
    Some(pasted::clean(&text).to_owned()).filter(|text| !text.is_empty())
}

/// Warns if a variable hides another one with a different value. Otherwise `VAULT_TOKEN=… strongroom`
/// would silently run with the token in `STRONGROOM_TOKEN`.
pub(super) fn warn_of_hidden_variables(args: &Args) {
    if !has_address_flag(args) {
        warn_if_hidden("ADDR");
    }
    if !args.flags.has("namespace") {
        warn_if_hidden("NAMESPACE");
    }
    warn_if_hidden("TOKEN");
}

/// Warns if the variables with this name after their prefixes have different values.
fn warn_if_hidden(name: &str) {
    let mut set = PREFIXES.into_iter().filter_map(|prefix| {
        let value = env::var(format!("{prefix}{name}")).ok()?;
        Some((prefix, pasted::clean(&value).trim_matches('/').to_owned()))
    });
    let Some((first, used)) = set.next() else { return };

    for (hidden, value) in set {
        if !value.is_empty() && value != used {
            out::warning(&format!(
                "WARNING! {hidden}{name} is ignored, because {first}{name} has a different value \
                 and takes precedence. Unset one of them."
            ));
        }
    }
}

/// Warns if an address comes from a browser or from a call of the API. Such an address leads to
/// status 404, which looks like a missing secret.
pub(super) fn warn_of_path(address: &str) {
    let url = address.strip_prefix("https://").or_else(|| address.strip_prefix("http://"));
    if let Some(first @ ("ui" | "v1")) = url.and_then(|url| url.split('/').nth(1)) {
        out::warning(&format!(
            "WARNING! The address has the path /{first}, and requests add /v1 to it. Remove the \
             path, unless a proxy needs it."
        ));
    }
}

/// Fails if one of these flags gives a certificate, but the address has no TLS. Variables do not
/// count, because they may be meant for another server.
pub(crate) fn check_encryption(args: &Args, flags: &[&str], address: &str) -> Outcome<()> {
    let given = flags.iter().find(|name| args.flags.non_empty(name).is_some());
    let flag = given.map(|name| format!("-{name}"));
    plugin_api::plaintext::check("the address", address, flag.as_deref()).map_err(Failure::local)
}

/// Overrides the client settings with the command-line flags.
pub(super) fn apply(settings: &mut ClientSettings, args: &Args) {
    let flags = &args.flags;
    let text = |name: &str| flags.non_empty(name).map(str::to_owned);
    if let Some(address) = text("agent-address").or_else(|| text("address")).or_else(agent_address)
    {
        pasted::clean(&address).clone_into(&mut settings.address);
    }

    if let Some(namespace) = flags.text("namespace") {
        namespace.clone_into(&mut settings.namespace);
    }

    if let Some(name) = text("tls-server-name") {
        settings.tls_server_name = name;
    }
    if let Some(path) = text("ca-cert") {
        settings.ca_cert = Some(path.into());
        settings.ca_cert_pem = None;
    }
    if let Some(path) = text("ca-path") {
        settings.ca_path = Some(path.into());
    }
    if let Some(path) = text("client-cert") {
        settings.client_cert = Some(path.into());
    }
    if let Some(path) = text("client-key") {
        settings.client_key = Some(path.into());
    }

    if let Some(ttl) = flags.ttl("wrap-ttl") {
        settings.wrap_ttl = ttl;
    }
    settings.tls_skip_verify = flags.boolean("tls-skip-verify").unwrap_or(settings.tls_skip_verify);
    settings.disable_redirects =
        flags.boolean("disable-redirects").unwrap_or(settings.disable_redirects);

    for (name, value) in flags.pairs("header") {
        settings.headers.push((name.to_owned(), value.to_owned()));
    }
    add_mfa_headers(settings, flags.list("mfa"));
    if flags.is("policy-override") {
        settings.headers.push(("X-Vault-Policy-Override".to_owned(), "true".to_owned()));
    }
}

/// Adds a header for each value of `-mfa`. Without any, the variable `MFA` provides them.
pub(super) fn add_mfa_headers(settings: &mut ClientSettings, from_flags: Vec<&str>) {
    let variable = pasted::variable("MFA").unwrap_or_default();
    let credentials = if from_flags.is_empty() {
        variable.split(',').map(str::trim).collect()
    } else {
        from_flags
    };

    for credential in credentials.into_iter().filter(|credential| !credential.is_empty()) {
        settings.headers.push(("X-Vault-MFA".to_owned(), credential.to_owned()));
    }
}
