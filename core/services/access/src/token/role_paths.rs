//! The endpoints that manage token roles.

use std::time::Duration;

use sdk::{Changes, Cidr, Context, Data, Error, JsonSchema, Reply, Result, Routes, Seconds};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::token::{
    create::POLICIES_MAX,
    paths::TokenBackend,
    role::{RESOURCE, ROLES, RoleTokenType, Rules, TokenRole},
};

/// Maximum length of `path_suffix`, and of each name in the lists of a role.
const TEXT_BYTES_MAX: usize = 512;

/// The older names of settings. The present ones begin with `token_`.
const OLDER_NAMES: [&str; 3] = ["bound_cidrs", "explicit_max_ttl", "period"];

/// Settings of auth methods that token roles lack, each with the setting to use instead. The
/// Terraform provider always sends them, without a value.
const UNSUPPORTED: [(&str, &str); 4] = [
    ("token_max_ttl", "token_explicit_max_ttl"),
    ("token_policies", "allowed_policies"),
    // The server knows only the address of a token's creator, who usually passes the token on.
    ("token_strictly_bind_ip", "token_bound_cidrs"),
    ("token_ttl", "token_explicit_max_ttl, or ttl in each request"),
];

/// The name of a token role in the path of a request.
#[derive(Deserialize, JsonSchema)]
pub(super) struct RoleName {
    /// Name of the token role.
    role_name: String,
}

impl RoleName {
    pub(super) fn key(&self) -> Result<&str> {
        sdk::check_name("a role name", &self.role_name)?;
        Ok(&self.role_name)
    }
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    #[serde(flatten)]
    name: RoleName,
    #[serde(flatten)]
    rules: Changes<Rules>,
}

#[derive(JsonSchema, Serialize)]
struct Shown {
    /// Name of the token role.
    name: String,
    #[serde(flatten)]
    rules: Rules,
    /// `token_bound_cidrs`, if it was set by this older name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    bound_cidrs: Vec<Cidr>,
    /// `token_explicit_max_ttl`, if it was set by this older name; else 0.
    explicit_max_ttl: Seconds,
    /// `token_period`, if it was set by this older name; else 0.
    period: Seconds,
}

pub(super) fn routes(routes: &mut Routes<TokenBackend>) {
    routes.at("roles", "Lists the token roles.").list_records(RESOURCE);
    routes
        .at("roles/:role_name", "Manages a token role.")
        .record_exists(RESOURCE)
        .read(read)
        .write(write)
        // The handler rejects their values, and names the setting to use instead.
        .tolerates(&UNSUPPORTED.map(|(name, _)| name))
        .delete_record(RESOURCE)
        // A token role is no login role, so its deletion only warns that its tokens stay valid.
        .revoking_nothing();
}

async fn read(_: &TokenBackend, cx: Context<'_>, name: RoleName) -> Result<Reply<Shown>> {
    // A read of a name that no role can have finds nothing.
    let Ok(name) = name.key() else { return Ok(Reply::none()) };
    let Some(role) = ROLES.get(cx.view, name).await? else { return Ok(Reply::none()) };

    let TokenRole { name, rules, older_names } = role;
    let has = |older: &str| older_names.iter().any(|name| name == older);
    let time = |older: &str, value: Seconds| if has(older) { value } else { Seconds(0) };

    Reply::new(&Shown {
        name,
        bound_cidrs: if has("bound_cidrs") { rules.token_bound_cidrs.clone() } else { Vec::new() },
        explicit_max_ttl: time("explicit_max_ttl", rules.token_explicit_max_ttl),
        period: time("period", rules.token_period),
        rules,
    })
}

async fn write(_: &TokenBackend, cx: Context<'_>, input: Write) -> Result<Reply> {
    let name = input.name.key()?;
    let sent = &cx.request.data;
    check_sent(sent)?;

    let before = ROLES.get(cx.view, name).await?.unwrap_or_default();
    let mut rules = input.rules.apply(Some(&before.rules))?;
    if let Some(aliases) = &mut rules.allowed_entity_aliases {
        normalize_aliases(aliases);
    }
    check(&rules)?;

    let older_names = older_names_in_use(sent, &before);
    let role = TokenRole { name: name.to_owned(), rules, older_names };
    ROLES.put(cx.view, name, &role)?;

    Ok(reply_to_write(&role.rules, cx.mount.max_ttl))
}

fn normalize_aliases(aliases: &mut Vec<String>) {
    aliases.iter_mut().for_each(|alias| *alias = alias.trim().to_lowercase());
    aliases.retain(|alias| !alias.is_empty());
    aliases.sort();
    aliases.dedup();
}

/// Returns the older names that a read shows after this write. Sending a present name hides the
/// older one.
fn older_names_in_use(sent: &Data, before: &TokenRole) -> Vec<String> {
    let is_sent = |name: &str| sent.get(name).is_some_and(|value| !value.is_null());
    let is_shown = |older: &String| {
        !is_sent(&format!("token_{older}"))
            && (is_sent(older) || before.older_names.contains(older))
    };

    OLDER_NAMES.map(str::to_owned).into_iter().filter(is_shown).collect()
}

/// Returns the reply to a write, with a warning about a setting that may surprise the operator.
fn reply_to_write(rules: &Rules, max_ttl: Duration) -> Reply {
    match Duration::from(rules.token_explicit_max_ttl) > max_ttl {
        true => Reply::warning(format!(
            "token_explicit_max_ttl is greater than the maximum TTL of {} seconds, so it limits \
             only periodic tokens",
            max_ttl.as_secs()
        )),
        false => Reply::none(),
    }
}

/// Refuses a wrong token type with Vault's text, and limits that would have no effect.
fn check_sent(sent: &Data) -> Result<()> {
    if let Some(given @ Value::String(text)) = sent.get("token_type")
        && RoleTokenType::deserialize(given).is_err()
    {
        return Err(Error::invalid(format!("invalid 'token_type' value {text:?}")));
    }

    match UNSUPPORTED.iter().find(|(name, _)| sent.get(*name).is_some_and(is_set)) {
        Some((name, instead)) => {
            Err(Error::invalid(format!("a token role has no setting {name}; use {instead}")))
        }
        None => Ok(()),
    }
}

/// Reports whether a parameter has a value other than null, false, zero or an empty list.
fn is_set(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::Array(items) => !items.is_empty(),
        Value::String(text) => text != "false" && logical::duration::seconds(text) != Ok(0),
        other => other.as_u64() != Some(0),
    }
}

/// Checks the settings of a role before they are stored.
pub(crate) fn check(rules: &Rules) -> Result<()> {
    let lists: [(&str, &[String]); 5] = [
        ("allowed_entity_aliases", rules.allowed_entity_aliases.as_deref().unwrap_or_default()),
        ("allowed_policies", &rules.allowed_policies.0),
        ("allowed_policies_glob", &rules.allowed_policies_glob.0),
        ("disallowed_policies", &rules.disallowed_policies.0),
        ("disallowed_policies_glob", &rules.disallowed_policies_glob.0),
    ];
    for (field, names) in lists {
        if names.len() > POLICIES_MAX || names.iter().any(|name| name.len() > TEXT_BYTES_MAX) {
            return Err(Error::invalid(format!(
                "{field} can have at most {POLICIES_MAX} names of at most {TEXT_BYTES_MAX} bytes"
            )));
        }
    }

    if rules.token_bound_cidrs.len() > POLICIES_MAX {
        let text = format!("token_bound_cidrs can have at most {POLICIES_MAX} networks");
        return Err(Error::invalid(text));
    }

    check_suffix(&rules.path_suffix)?;
    check_batch(rules)
}

/// Checks that the suffix is a valid part of a lease ID, which becomes a storage key.
fn check_suffix(suffix: &str) -> Result<()> {
    if suffix.len() > TEXT_BYTES_MAX {
        return Err(Error::invalid(format!("path_suffix can have at most {TEXT_BYTES_MAX} bytes")));
    }

    let is_name = |segment: &str| sdk::check_name("", segment).is_ok() && !segment.contains("..");
    if suffix.is_empty() || suffix.split('/').all(is_name) {
        return Ok(());
    }

    Err(Error::invalid(
        r"given role path suffix contains invalid characters; must match \w[\w-.]+\w",
    ))
}

/// Checks that a role for batch tokens has no setting that only service tokens can have.
fn check_batch(rules: &Rules) -> Result<()> {
    if rules.token_type != RoleTokenType::Batch {
        return Ok(());
    }

    let conflicts = [
        (!rules.orphan, "non-orphan tokens"),
        (rules.token_period.0 > 0, "periodic tokens"),
        (rules.renewable, "renewable tokens"),
        (rules.token_explicit_max_ttl.0 > 0, "tokens with an explicit max TTL"),
        (rules.token_num_uses > 0, "tokens with limited use count"),
    ];
    match conflicts.into_iter().find(|(applies, _)| *applies) {
        Some((_, what)) => Err(Error::invalid(format!(
            "'token_type' cannot be 'batch' when role is set to generate {what}"
        ))),
        None => Ok(()),
    }
}
