//! Reads the request parameters that enable or tune a mount.

use logical::{Data, Error, Field, FieldType, Fields, Result, ValueFormat, duration};
use mount::{EnableRequest, IssuedTokens, LockoutChanges, MountClass, MountConfig, TuneRequest};
use serde_json::Value;

#[cfg(test)]
mod tests;

/// Parameters of requests that enable a mount.
pub(crate) const ENABLE: &[Field] = &[
    Field::new("type", FieldType::String, "Backend type, such as \"kv\"."),
    Field::new("description", FieldType::String, "Description for humans."),
    Field::new("config", FieldType::Map, "Settings, such as lease times, headers and visibility.")
        .format(ValueFormat::Parameters),
    Field::new("local", FieldType::Bool, "Stored, but has no effect: mounts are not replicated."),
    Field::new("seal_wrap", FieldType::Bool, "Stored, but has no effect."),
    Field::new("external_entropy_access", FieldType::Bool, "Stored, but has no effect."),
    Field::new("plugin_name", FieldType::String, "Backend type, if \"type\" is \"plugin\".")
        .alias_of("type"),
    Field::new("plugin_version", FieldType::String, "Plugin version."),
    Field::new("options", FieldType::Pairs, "Options of the backend, such as \"version\" for kv."),
];

/// Parameters of requests that tune a mount.
pub(crate) const TUNE: &[Field] = &[
    Field::new(
        "default_lease_ttl",
        FieldType::String,
        "Default lease time. \"system\" or 0 selects the server's default.",
    )
    .format(ValueFormat::Duration),
    Field::new(
        "max_lease_ttl",
        FieldType::String,
        "Maximum lease time. \"system\" or 0 selects the server's maximum.",
    )
    .format(ValueFormat::Duration),
    Field::new("description", FieldType::String, "Description for humans."),
    Field::new(
        "audit_non_hmac_request_keys",
        FieldType::List,
        "Request fields that audit entries contain in clear text.",
    ),
    Field::new(
        "audit_non_hmac_response_keys",
        FieldType::List,
        "Response fields that audit entries contain in clear text.",
    ),
    Field::new(
        "options",
        FieldType::Pairs,
        "Backend options to change. Other options stay the same.",
    ),
    Field::new(
        "listing_visibility",
        FieldType::String,
        "\"unauth\" shows the mount to clients without a token; \"hidden\" or empty does not.",
    ),
    Field::new(
        "passthrough_request_headers",
        FieldType::List,
        "Request headers the backend receives.",
    ),
    Field::new(
        "allowed_response_headers",
        FieldType::List,
        "Response headers the backend can set.",
    ),
    Field::new("token_type", FieldType::String, "Type of the tokens that logins create."),
    Field::new("user_lockout_config", FieldType::Map, "Lockout of users after failed logins."),
    Field::new("plugin_version", FieldType::String, "Plugin version."),
    Field::new("allowed_managed_keys", FieldType::List, "Accepted, but has no effect."),
];

/// Reads the parameters of a new mount.
pub(crate) fn enable(class: MountClass, fields: &Fields) -> Result<EnableRequest> {
    let kind = match (fields.str("type"), fields.str("plugin_name")) {
        ("", _) => return Err(Error::invalid("backend type must be specified as a string")),
        ("plugin", "") => {
            return Err(Error::invalid("plugin_name must be provided for plugin backend"));
        }
        ("plugin", name) => name,
        (kind, _) => kind,
    };
    let mut config = match fields.map("config") {
        Some(params) => config(class, params)?,
        None => MountConfig::default(),
    };
    if !fields.str("plugin_version").is_empty() {
        config.plugin_version = fields.str("plugin_version").to_owned();
    }
    let flag = |name: &str| fields.bool(name).unwrap_or(false);
    Ok(EnableRequest {
        kind: kind.to_owned(),
        description: fields.str("description").to_owned(),
        config,
        options: fields.pairs("options").unwrap_or_default(),
        local: flag("local"),
        seal_wrap: flag("seal_wrap"),
        external_entropy_access: flag("external_entropy_access"),
    })
}

/// Reads the changed settings of a mount. Parameters that are missing stay `None`.
pub(crate) fn tune(fields: &Fields) -> Result<TuneRequest> {
    let text = |name: &str| fields.has(name).then(|| fields.str(name).to_owned());
    let time = |name: &str| text(name).map(|text| seconds(&text)).transpose();
    Ok(TuneRequest {
        default_lease_ttl: time("default_lease_ttl")?,
        max_lease_ttl: time("max_lease_ttl")?,
        description: text("description"),
        audit_non_hmac_request_keys: fields.list("audit_non_hmac_request_keys"),
        audit_non_hmac_response_keys: fields.list("audit_non_hmac_response_keys"),
        listing_visibility: text("listing_visibility"),
        passthrough_request_headers: fields.list("passthrough_request_headers"),
        allowed_response_headers: fields.list("allowed_response_headers"),
        token_type: text("token_type"),
        options: fields.pairs("options"),
        user_lockout: fields.map("user_lockout_config").map(lockout).transpose()?,
        plugin_version: text("plugin_version"),
    })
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
        duration::seconds(&text)
            .map_err(|why| Error::invalid(format!("unable to parse {label} TTL of {text}: {why}")))
    }
}

fn config(class: MountClass, members: &Data) -> Result<MountConfig> {
    let params = ConfigParams { class, members };
    if members.get("user_lockout_config").is_some_and(|settings| !is_valid_lockout(settings)) {
        return Err(params.conversion_error());
    }
    Ok(MountConfig {
        default_lease_ttl: params.ttl("default_lease_ttl", "default")?,
        max_lease_ttl: params.ttl("max_lease_ttl", "max")?,
        force_no_cache: params.read("force_no_cache", FieldType::Bool)?.as_bool().unwrap_or(false),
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

/// Reports whether the lockout settings of a new mount are valid. They are not stored; only tuning
/// changes them.
fn is_valid_lockout(settings: &Value) -> bool {
    let is_valid = |(name, value): (&String, &Value)| match name.as_str() {
        "lockout_disable" => value.is_boolean(),
        _ => value.is_number(),
    };
    settings.as_object().is_some_and(|settings| settings.iter().all(is_valid))
}

fn lockout(params: &Data) -> Result<LockoutChanges> {
    let conversion_error =
        || Error::invalid("unable to convert given user lockout config information");
    let time = |name: &str| -> Result<Option<i64>> {
        let Some(value) = params.get(name) else { return Ok(None) };
        let seconds = FieldType::Duration.convert(value).map_err(|_| conversion_error())?;
        Ok(seconds.as_i64())
    };
    let disable = match params.get("lockout_disable") {
        None => None,
        Some(Value::Bool(flag)) => Some(*flag),
        Some(_) => return Err(conversion_error()),
    };
    Ok(LockoutChanges {
        threshold: params.get("lockout_threshold").map(threshold).transpose()?,
        duration: time("lockout_duration")?,
        counter_reset: time("lockout_counter_reset_duration")?,
        disable,
    })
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
