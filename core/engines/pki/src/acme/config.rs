//! The settings of ACME: `config/acme`.

use std::{env, net::SocketAddr, sync::Arc};

use sdk::{
    Changes, Cidr, Context, Error, Item, JsonSchema, Nothing, Reply, Result, Routes, Seconds, View,
};
use serde::{Deserialize, Serialize};

use super::addresses::AddressRules;
use crate::{
    Pki,
    issuers::Issuers,
    roles::{self, Role},
    urls::Cluster,
};

const CONFIG: Item<Config> = Item::new("config/acme");
/// Maximum number of entries in each list of the settings.
const ENTRIES_MAX: usize = 256;
/// Environment variables of the server that forbid ACME without external account binding. The first
/// one that is set counts.
const DISABLE_PUBLIC: [&str; 3] =
    ["STRONGROOM_DISABLE_PUBLIC_ACME", "BAO_DISABLE_PUBLIC_ACME", "VAULT_DISABLE_PUBLIC_ACME"];

/// The error for a cluster without an address.
pub(super) const NO_CLUSTER_PATH: &str = "ACME feature requires local cluster 'path' field \
    configuration to be set; write the URL of the mount to config/cluster";

#[derive(Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(super) struct Config {
    /// Whether ACME is enabled on the mount.
    enabled: bool,
    /// Names or IDs of the issuers that ACME may use, or `*` for all.
    #[schemars(extend("x-ignores-null" = true))]
    allowed_issuers: Vec<String>,
    /// Roles that ACME may use, or `*` for all.
    #[schemars(extend("x-ignores-null" = true))]
    allowed_roles: Vec<String>,
    /// Whether certificates get the extended key usages of their role, instead of only `ServerAuth`.
    pub(super) allow_role_ext_key_usage: bool,
    /// Policy for ACME directories without a role in their path: `sign-verbatim`, `forbid` or
    /// `role:NAME`. `sign-verbatim` acts as `forbid` unless `allowed_roles` is `*`.
    #[schemars(extend("x-ignores-null" = true))]
    default_directory_policy: String,
    /// IP address and port of the DNS server for challenges. Defaults to the system resolvers.
    dns_resolver: String,
    /// Which accounts require external account binding (EAB).
    pub(super) eab_policy: EabPolicy,
    /// Maximum TTL of a certificate.
    pub(super) max_ttl: Seconds,
    /// CIDR blocks that `http-01` validation is restricted to. Defaults to all but local addresses.
    challenge_permitted_ip_ranges: Vec<String>,
    /// CIDR blocks that `http-01` validation never connects to.
    challenge_excluded_ip_ranges: Vec<String>,
}

#[derive(Clone, Copy, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[expect(clippy::enum_variant_names, reason = "the names are those of the API")]
pub(super) enum EabPolicy {
    NotRequired,
    NewAccountRequired,
    AlwaysRequired,
}

/// The rule for directories without a role in their path.
pub(super) enum DefaultPolicy<'a> {
    Forbid,
    SignVerbatim,
    Role(&'a str),
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: false,
            allowed_issuers: vec!["*".to_owned()],
            allowed_roles: vec!["*".to_owned()],
            allow_role_ext_key_usage: false,
            default_directory_policy: "sign-verbatim".to_owned(),
            dns_resolver: String::new(),
            eab_policy: EabPolicy::NotRequired,
            max_ttl: Seconds(90 * 24 * 3600),
            challenge_permitted_ip_ranges: Vec::new(),
            challenge_excluded_ip_ranges: Vec::new(),
        }
    }
}

impl Config {
    pub(super) async fn load(view: &dyn View) -> Result<Self> {
        CONFIG.get_or_default(view).await
    }

    /// Reports whether the settings and the environment of the server allow ACME.
    pub(super) fn is_served(&self) -> bool {
        self.enabled && self.forbidding_variable().is_none()
    }

    pub(super) fn allows_role(&self, name: &str) -> bool {
        self.allowed_roles.iter().any(|it| it == "*" || it == name)
    }

    pub(super) fn allows_issuer(&self, issuers: &Issuers, id: &str) -> bool {
        let is_named = |name: &str| issuers.find(name).is_some_and(|it| it.record.id == id);
        self.allowed_issuers.iter().any(|it| it == "*" || is_named(it))
    }

    pub(super) fn default_policy(&self) -> Result<DefaultPolicy<'_>> {
        let policy = self.default_directory_policy.as_str();
        match (policy, policy.strip_prefix("role:")) {
            ("forbid", _) => Ok(DefaultPolicy::Forbid),
            ("sign-verbatim", _) if self.allows_role("*") => Ok(DefaultPolicy::SignVerbatim),
            // Signing without a role would bypass the limits of the allowed roles.
            ("sign-verbatim", _) => Ok(DefaultPolicy::Forbid),
            (_, Some(name)) if !name.is_empty() => Ok(DefaultPolicy::Role(name)),
            _ => Err(Error::invalid(
                "invalid default_directory_policy; write sign-verbatim, forbid or role:NAME",
            )),
        }
    }

    /// Returns the DNS server, or `None` for those of the system.
    pub(super) fn resolver(&self) -> Result<Option<SocketAddr>> {
        match self.dns_resolver.parse::<SocketAddr>() {
            Ok(address) if address.port() != 0 => Ok(Some(address)),
            _ if self.dns_resolver.is_empty() => Ok(None),
            _ => Err(Error::invalid(
                "failed to parse DNS resolver address; write dns_resolver as an IP address with \
                 a port, such as 10.0.0.2:53",
            )),
        }
    }

    pub(super) fn address_rules(&self) -> Result<AddressRules> {
        Ok(AddressRules {
            permitted: parse_networks(
                "challenge_permitted_ip_ranges",
                &self.challenge_permitted_ip_ranges,
            )?,
            excluded: parse_networks(
                "challenge_excluded_ip_ranges",
                &self.challenge_excluded_ip_ranges,
            )?,
        })
    }

    /// Returns the environment variable that forbids these settings. An unclear value forbids them.
    fn forbidding_variable(&self) -> Option<&'static str> {
        let (name, value) = DISABLE_PUBLIC
            .into_iter()
            .find_map(|name| Some((name, env::var_os(name).filter(|value| !value.is_empty())?)))?;
        let is_false = ["0", "f", "false"].iter().any(|it| value.eq_ignore_ascii_case(it));
        (!is_false && self.eab_policy != EabPolicy::AlwaysRequired).then_some(name)
    }

    /// Checks the settings that do not refer to roles or issuers.
    fn check_forms(&self) -> Result<()> {
        let names =
            [("allowed_roles", &self.allowed_roles), ("allowed_issuers", &self.allowed_issuers)];
        for (field, list) in names {
            if list.is_empty() || (list.len() > 1 && list.iter().any(|it| it == "*")) {
                return Err(Error::invalid(format!(
                    "{field} must have either names or only \"*\""
                )));
            }
        }

        let networks = [
            ("challenge_permitted_ip_ranges", &self.challenge_permitted_ip_ranges),
            ("challenge_excluded_ip_ranges", &self.challenge_excluded_ip_ranges),
        ];
        if let Some((field, _)) = names.iter().chain(&networks).find(|it| it.1.len() > ENTRIES_MAX)
        {
            let text = format!("{field} has more than {ENTRIES_MAX} entries; remove some");
            return Err(Error::invalid(text));
        }

        if self.max_ttl.0 == 0 {
            return Err(Error::invalid("invalid max_ttl value, must be greater than 0"));
        }
        if let Some(variable) = self.forbidding_variable()
            && self.enabled
        {
            let text =
                format!("{variable} is set on the server; set eab_policy to always-required");
            return Err(Error::invalid(text));
        }
        self.default_policy()?;
        self.resolver()?;
        self.address_rules().map(drop)
    }

    /// Checks the roles and issuers that the settings name. Each request of a client checks them too.
    async fn check_references(&self, view: &dyn View) -> Result<()> {
        let view = &logical::PeekView(view);
        if let DefaultPolicy::Role(name) = self.default_policy()? {
            usable_role(view, name).await?;
            if !self.allows_role(name) {
                let text =
                    format!("add the role {name} of default_directory_policy to allowed_roles");
                return Err(Error::invalid(text));
            }
        }

        for name in self.allowed_roles.iter().filter(|it| *it != "*") {
            usable_role(view, name).await?;
        }

        let issuers = Issuers::load(view).await?;
        let mut named = self.allowed_issuers.iter().filter(|it| *it != "*");
        named.try_for_each(|name| issuers.get(name).map(drop))
    }
}

fn parse_networks(field: &str, texts: &[String]) -> Result<Vec<Cidr>> {
    let mut networks = Vec::new();
    for text in texts {
        let Ok(network) = serde_json::from_value(text.as_str().into()) else {
            return Err(Error::invalid(format!(
                "invalid CIDR or IP address in {field}: {text:?}; write it like 10.0.0.0/8"
            )));
        };
        networks.push(network);
    }
    Ok(networks)
}

/// Reads a role whose certificates are stored, so that clients can download and revoke them.
pub(super) async fn usable_role(view: &dyn View, name: &str) -> Result<Arc<Role>> {
    let role = roles::get(view, name).await?;
    if role.no_store {
        return Err(Error::invalid(format!("ACME cannot use the role {name}; unset its no_store")));
    }
    Ok(role)
}

pub(super) fn routes(routes: &mut Routes<Pki>) {
    routes.at("config/acme", "Configures the ACME server of the mount.").read(read).write(write);
}

async fn read(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply<Config>> {
    show(cx.view, &Config::load(cx.view).await?).await
}

/// Returns the settings as a reply. A missing address is no error, because the settings are shared
/// and perhaps only other clusters serve ACME.
async fn show(view: &dyn View, config: &Config) -> Result<Reply<Config>> {
    let reply = Reply::new(config)?;
    let lacks_path = config.enabled && Cluster::load(view).await?.path.is_empty();
    Ok(if lacks_path { reply.with_warning(NO_CLUSTER_PATH) } else { reply })
}

async fn write(_: &Pki, cx: Context<'_>, changes: Changes<Config>) -> Result<Reply<Config>> {
    let config = changes.apply(Some(&Config::load(cx.view).await?))?;
    config.check_forms()?;
    // A role that was deleted must not keep an operator from turning ACME off.
    if config.enabled {
        config.check_references(cx.view).await?;
    }
    CONFIG.put(cx.view, &config)?;

    let is_overruled =
        config.default_directory_policy == "sign-verbatim" && !config.allows_role("*");
    let warning = is_overruled.then_some(
        "With allowed_roles, the directories without a role refuse all clients. To serve them, set \
         default_directory_policy to role:NAME.",
    );
    Ok(show(cx.view, &config).await?.with_warnings(warning))
}
