//! The settings of the health checks: their defaults, and the file of `-health-config`.

use std::{collections::BTreeMap, time::Duration};

use hcl::units;
use serde_json::{Map, Value, json};
use terminal::{Args, Failure, Outcome, pairs, show::text};

/// The settings of one check. Each has the type of its default, and a text is a duration.
pub(super) struct Settings(pub(super) Map<String, Value>);

impl Settings {
    pub(super) fn is_enabled(&self) -> bool {
        self.0.get("enabled") == Some(&Value::Bool(true))
    }

    pub(super) fn duration(&self, name: &str) -> Duration {
        self.0.get(name).and_then(duration).unwrap_or_default()
    }

    pub(super) fn number(&self, name: &str) -> u64 {
        self.0.get(name).and_then(Value::as_u64).unwrap_or_default()
    }

    /// Reports whether the list with this name contains a text.
    pub(super) fn lists(&self, name: &str, text: &str) -> bool {
        self.0
            .get(name)
            .and_then(Value::as_array)
            .is_some_and(|all| all.iter().any(|it| it == text))
    }

    /// Replaces a default with a value from the file, converted to the default's type. The error
    /// completes a sentence that begins with the setting's name.
    fn set(&mut self, name: &str, given: &Value) -> Result<(), &'static str> {
        let value = self.0.get_mut(name).ok_or("is unknown; -list prints the settings")?;
        let text = text::of(given);
        *value = match value {
            Value::Bool(_) => units::boolean(&text).ok_or("must be true or false")?.into(),
            Value::Number(_) => text.parse::<u64>().map_err(|_| "must be a whole number")?.into(),
            Value::String(_) if duration(given).is_some() => text.into(),
            Value::String(_) => return Err("must be a duration such as 30d or 12h"),
            _ if given.is_array() || given.is_null() => given.clone(),
            _ => return Err("must be a list of names"),
        };
        Ok(())
    }
}

/// Parses a duration, which may be a number of seconds.
pub(super) fn duration(value: &Value) -> Option<Duration> {
    units::duration(&text::of(value)).ok()
}

fn defaults(check: &str) -> Value {
    match check {
        "ca_validity_period" => json!({
            "root_expiry_critical": "180d", "intermediate_expiry_critical": "30d",
            "root_expiry_warning": "365d", "intermediate_expiry_warning": "60d",
            "root_expiry_informational": "730d", "intermediate_expiry_informational": "180d",
        }),
        "crl_validity_period" => {
            json!({"crl_expiry_pct_critical": 95, "delta_crl_expiry_pct_critical": 95})
        }
        "hardware_backed_root" => json!({"enabled": false}),
        "root_issued_leaves" => json!({"certs_to_fetch": 100}),
        "role_allows_glob_wildcards" | "role_no_store_false" => json!({"allowed_roles": []}),
        "audit_visibility" => json!({"ignored_parameters": []}),
        "enable_auto_tidy" => json!({
            "interval_duration_critical": "7d", "interval_duration_warning": "2d",
            "pause_duration_critical": "1s", "pause_duration_warning": "200ms",
        }),
        "tidy_last_run" => json!({"last_run_critical": "7d", "last_run_warning": "2d"}),
        "too_many_certs" => json!({"count_critical": 250_000, "count_warning": 50_000}),
        _ => json!({}),
    }
}

/// Returns the settings of the checks with these names.
pub(super) fn load(args: &Args, checks: &[&str]) -> Outcome<BTreeMap<String, Settings>> {
    let mut all = BTreeMap::new();
    for &name in checks {
        let mut settings = defaults(name).as_object().cloned().unwrap_or_default();
        settings.entry("enabled").or_insert(Value::Bool(!args.flags.is("default-disabled")));
        all.insert(name.to_owned(), Settings(settings));
    }

    let Some(file) = args.flags.non_empty("health-config") else { return Ok(all) };
    let invalid = |cause: String| Failure::Local(format!("Cannot use -health-config: {cause}"));
    let given: BTreeMap<String, Map<String, Value>> =
        serde_json::from_str(&pairs::read_file(file).map_err(invalid)?)
            .map_err(|error| invalid(format!("it needs a JSON object for each check: {error}")))?;

    for (check, values) in given {
        let unknown =
            || invalid(format!("the check {check:?} is unknown; -list prints the checks"));
        let settings = all.get_mut(&check).ok_or_else(unknown)?;
        for (name, value) in values {
            settings.set(&name, &value).map_err(|why| invalid(format!("{check}.{name} {why}")))?;
        }
    }
    Ok(all)
}
