//! Reads the request parameters that enable or tune a mount.

use std::collections::BTreeMap;

use logical::{FieldType, MountInfo, duration};
use mount::{
    EnableRequest, IssuedTokens, LockoutChanges, Mount, MountClass, MountConfig, TuneRequest,
};
use sdk::{Data, DurationText, Error, JsonSchema, Result};
use serde::Deserialize;
use serde_json::Value;

#[cfg(test)]
mod tests;

/// The members of `config` that take effect when a mount is enabled.
const CONFIG: &[&str] = &[
    "allowed_response_headers",
    "audit_non_hmac_request_keys",
    "audit_non_hmac_response_keys",
    "default_lease_ttl",
    "listing_visibility",
    "max_lease_ttl",
    "passthrough_request_headers",
    "plugin_version",
    "token_type",
];

/// Parameters of Vault for enabling a mount whose feature this server lacks.
pub(crate) const LACKING_AT_ENABLING: &[&str] = &[
    "config.allowed_managed_keys",
    "config.delegated_auth_accessors",
    "config.force_no_cache",
    "config.identity_token_key",
    "config.override_pinned_version",
    "config.trim_request_trailing_slashes",
    "external_entropy_access",
    "seal_wrap",
];

/// Parameters of Vault for tuning whose feature this server lacks.
pub(crate) const LACKING_AT_TUNING: &[&str] = &[
    "allowed_managed_keys",
    "delegated_auth_accessors",
    "force_no_cache",
    "identity_token_key",
    "override_pinned_version",
    "seal_wrap",
    "trim_request_trailing_slashes",
];

/// The options of a built-in backend. The documentation of Terraform's provider adds `type`.
const OPTIONS: [&str; 2] = ["version", "type"];

/// The members of `user_lockout_config`.
const LOCKOUT: &[&str] =
    &["lockout_threshold", "lockout_duration", "lockout_counter_reset_duration", "lockout_disable"];

/// Parameters of requests that enable a mount.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct Enable {
    /// Path of the mount.
    pub(crate) path: String,
    /// Backend type, such as "kv".
    #[serde(default, rename = "type")]
    kind: String,
    /// Backend type, if `type` is "plugin".
    #[serde(default)]
    #[schemars(extend("x-stands-for" = "type"))]
    plugin_name: String,
    /// Human-readable description.
    #[serde(default)]
    description: String,
    /// Tunable settings, such as lease TTLs, headers and visibility.
    #[schemars(extend("format" = "parameters", "x-members" = CONFIG))]
    config: Option<Data>,
    /// Whether the mount is local, and so not replicated to performance secondaries.
    #[serde(default)]
    local: bool,
    /// Plugin version.
    #[serde(default)]
    plugin_version: String,
    /// Options of the backend, such as "version" for kv.
    #[serde(default)]
    options: BTreeMap<String, String>,
}

/// Parameters of requests that tune a mount.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct Tune {
    /// Path of the mount.
    pub(crate) path: String,
    /// Default lease TTL. "system" or 0 selects the server's default.
    default_lease_ttl: Option<DurationText>,
    /// Maximum lease TTL. "system" or 0 selects the server's maximum.
    max_lease_ttl: Option<DurationText>,
    /// Human-readable description.
    description: Option<String>,
    /// Request fields that audit entries contain in plaintext.
    audit_non_hmac_request_keys: Option<Vec<String>>,
    /// Response fields that audit entries contain in plaintext.
    audit_non_hmac_response_keys: Option<Vec<String>>,
    /// Backend options to change. Other options stay the same.
    options: Option<BTreeMap<String, String>>,
    /// "unauth" shows the mount to clients without a token; "hidden" or empty does not.
    listing_visibility: Option<String>,
    /// Request headers the backend receives.
    passthrough_request_headers: Option<Vec<String>>,
    /// Response headers the backend can set.
    allowed_response_headers: Option<Vec<String>>,
    /// Type of token issued at login.
    token_type: Option<String>,
    /// User lockout settings: `lockout_threshold`, `lockout_duration`,
    /// `lockout_counter_reset_duration` and `lockout_disable`.
    #[schemars(extend("x-members" = LOCKOUT))]
    user_lockout_config: Option<Data>,
    /// Plugin version.
    plugin_version: Option<String>,
}

/// Reads the parameters of a new mount.
pub(crate) fn enable(class: MountClass, input: Enable) -> Result<EnableRequest> {
    let kind = match (input.kind.as_str(), input.plugin_name.as_str()) {
        ("", _) => return Err(Error::invalid("backend type must be specified as a string")),
        ("plugin", "") => {
            return Err(Error::invalid("plugin_name must be provided for plugin backend"));
        }
        ("plugin", _) => input.plugin_name,
        (kind, name) if name.is_empty() || name == kind => input.kind,
        _ => return Err(Error::invalid("plugin_name differs from type; send only type")),
    };

    // bank-vaults repeats the options in `config`.
    let repeated = input.config.as_ref().and_then(|config| config.get("options"));
    if let Some(repeated) = repeated.filter(|it| !logical::is_blank(it))
        && FieldType::Pairs.convert(repeated).ok() != Some(serde_json::json!(input.options))
    {
        return Err(Error::invalid("config.options has no effect; put options beside config"));
    }

    let mut config = match &input.config {
        Some(params) => config(class, params)?,
        None => MountConfig::default(),
    };
    if !input.plugin_version.is_empty() {
        config.plugin_version = input.plugin_version;
    }

    Ok(EnableRequest {
        kind,
        description: input.description,
        config,
        options: input.options,
        local: input.local,
        is_external: false,
    })
}

/// Reads the changed settings of a mount. Parameters that are missing stay `None`.
pub(crate) fn tune(input: Tune) -> Result<TuneRequest> {
    let lockout_config = input.user_lockout_config.filter(|members| !members.is_empty());
    Ok(TuneRequest {
        default_lease_ttl: changed_ttl(input.default_lease_ttl)?,
        max_lease_ttl: changed_ttl(input.max_lease_ttl)?,
        description: input.description,
        audit_non_hmac_request_keys: input.audit_non_hmac_request_keys,
        audit_non_hmac_response_keys: input.audit_non_hmac_response_keys,
        listing_visibility: input.listing_visibility,
        passthrough_request_headers: input.passthrough_request_headers,
        allowed_response_headers: input.allowed_response_headers,
        token_type: input.token_type,
        // Vault's command line sends `null` with each request.
        options: input.options.filter(|options| !options.is_empty()),
        user_lockout: lockout_config.as_ref().map(lockout).transpose()?,
        plugin_version: input.plugin_version,
    })
}

/// Removes from `changes` each setting that this mount cannot change, if the client has sent `null`
/// for it. The `null` then counts as a missing parameter.
pub(crate) fn skip_fixed_nulls(mount: &Mount, request: &Data, changes: &mut TuneRequest) {
    let is_system = matches!(mount.path(), "sys/" | "cubbyhole/");
    for (name, value, is_fixed) in [
        ("token_type", &mut changes.token_type, mount.builtin || mount.class != MountClass::Auth),
        ("description", &mut changes.description, is_system),
        ("listing_visibility", &mut changes.listing_visibility, is_system),
        ("plugin_version", &mut changes.plugin_version, is_system),
    ] {
        if is_fixed && request.get(name).is_some_and(Value::is_null) {
            *value = None;
        }
    }
}

/// Fails for an option that a built-in backend of this type would ignore. `stored` has the options of
/// the mount, which a client may write back.
pub(crate) fn check_options(
    kind: &str,
    given: &BTreeMap<String, String>,
    stored: &BTreeMap<String, String>,
    sys_mount: &MountInfo,
) -> Result<()> {
    let mut new = given.clone();
    new.retain(|name, value| stored.get(name) != Some(value));
    // The documentation of Terraform's provider gives this option to a transit mount.
    new.retain(|name, value| !(name == "convergent_encryption" && value == "false"));

    crate::values::check_options(&new, &OPTIONS, sys_mount)?;

    let problem = match (kind, new.get("version").map_or("", String::as_str)) {
        (_, "") | ("kv" | "generic", _) | ("kv-v1", "1") | ("kv-v2", "2") => return Ok(()),
        _ if sys_mount.ignored_parameters.iter().any(|it| it == "options.version") => return Ok(()),
        ("kv-v1" | "kv-v2", _) => "differs from the version in type",
        _ => "has no effect, because only KV has versions",
    };
    Err(Error::rejected_parameter(format!("options.version {problem}; leave it out")))
}

/// Parses a tuned lease time. Vault's client for Go sends an empty text for each time that it does
/// not change.
fn changed_ttl(given: Option<DurationText>) -> Result<Option<i64>> {
    match given {
        Some(text) if !text.0.is_empty() => seconds(&text.0).map(Some),
        _ => Ok(None),
    }
}

/// Parses a lease time into seconds. `system` gives 0, which selects the system's default.
fn seconds(text: &str) -> Result<i64> {
    match text {
        "system" => Ok(0),
        text => duration::seconds(text).map_err(Error::invalid),
    }
}

/// The object `config` of a request that enables a mount.
struct ConfigParams<'a> {
    class: MountClass,
    members: &'a Data,
}

impl ConfigParams<'_> {
    fn conversion_error(&self) -> Error {
        let class = match self.class {
            MountClass::Secret => "mount",
            MountClass::Auth => "auth",
        };
        Error::invalid(format!("unable to convert given {class} config information"))
    }

    fn read(&self, name: &str, kind: FieldType) -> Result<Value> {
        match self.members.get(name) {
            None | Some(Value::Null) => Ok(Value::Null),
            Some(value) => kind.convert(value).map_err(|_| self.conversion_error()),
        }
    }

    fn string(&self, name: &str) -> Result<String> {
        Ok(self.read(name, FieldType::String)?.as_str().unwrap_or_default().to_owned())
    }

    fn strings(&self, name: &str) -> Result<Vec<String>> {
        let list = self.read(name, FieldType::List)?;
        let items = list.as_array().map(Vec::as_slice).unwrap_or_default();
        Ok(items.iter().filter_map(Value::as_str).map(str::to_owned).collect())
    }

    fn ttl(&self, name: &str, label: &str) -> Result<i64> {
        let text = self.string(name)?;
        duration::seconds(if text == "system" { "" } else { &text })
            .map_err(|why| Error::invalid(format!("unable to parse {label} TTL of {text}: {why}")))
    }
}

fn config(class: MountClass, members: &Data) -> Result<MountConfig> {
    let params = ConfigParams { class, members };
    Ok(MountConfig {
        default_lease_ttl: params.ttl("default_lease_ttl", "default")?,
        max_lease_ttl: params.ttl("max_lease_ttl", "max")?,
        force_no_cache: false,
        audit_non_hmac_request_keys: params.strings("audit_non_hmac_request_keys")?,
        audit_non_hmac_response_keys: params.strings("audit_non_hmac_response_keys")?,
        listing_visibility: params.string("listing_visibility")?,
        passthrough_request_headers: params.strings("passthrough_request_headers")?,
        allowed_response_headers: params.strings("allowed_response_headers")?,
        token_type: Some(IssuedTokens::parse(&params.string("token_type")?)?),
        user_lockout: None,
        plugin_version: params.string("plugin_version")?,
    })
}

fn lockout(params: &Data) -> Result<LockoutChanges> {
    let disable = match lockout_member(params, "lockout_disable") {
        None => None,
        Some(Value::Bool(flag)) => Some(*flag),
        Some(_) => return Err(invalid_lockout()),
    };

    Ok(LockoutChanges {
        threshold: lockout_member(params, "lockout_threshold").map(threshold).transpose()?,
        duration: lockout_seconds(params, "lockout_duration")?,
        counter_reset: lockout_seconds(params, "lockout_counter_reset_duration")?,
        disable,
    })
}

/// Returns a member of `user_lockout_config`. As in Vault, an empty member keeps its setting.
fn lockout_member<'p>(params: &'p Data, name: &str) -> Option<&'p Value> {
    params.get(name).filter(|value| !value.is_null() && *value != "")
}

fn lockout_seconds(params: &Data, name: &str) -> Result<Option<i64>> {
    let Some(value) = lockout_member(params, name) else { return Ok(None) };
    let seconds = FieldType::Duration.convert(value).map_err(|_| invalid_lockout())?;
    Ok(seconds.as_i64())
}

fn invalid_lockout() -> Error {
    Error::invalid("unable to convert given user lockout config information")
}

fn threshold(value: &Value) -> Result<u64> {
    let text = match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    text.parse().map_err(|_| {
        Error::invalid(format!(
            "unable to parse user lockout threshold: strconv.ParseUint: parsing \"{text}\": invalid \
             syntax"
        ))
    })
}
