//! The `token_*` settings, which the users and roles of all auth methods have.
//!
//! Most records also have fields from before Vault 1.2. Such a field applies if the newer one is
//! unset, and a read shows it if it is set.

use serde_json::Value;

use crate::{Error, Result, record::Record};

/// The parameters that have an older name, without the prefix `token_`. `max_ttl` comes before
/// `ttl`, which it limits.
const RENAMED: [&str; 6] = ["bound_cidrs", "max_ttl", "num_uses", "period", "policies", "ttl"];

/// Reports whether a stored field is the older form of a parameter, such as `MaxTTL` for `max_ttl`.
fn is_older_field(field: &str, parameter: &str) -> bool {
    field == parameter || field.eq_ignore_ascii_case(&parameter.replace('_', ""))
}

/// Makes the `token_*` parameters of a record. `old` names the record's deprecated fields.
pub(crate) fn convert(record: &mut Record, old: &[&str]) -> Result {
    convert_renamed(record, old)?;

    let kind = token_type(&record.take("token_type")?)?;
    record
        .set("token_type", kind)
        .keep(&["alias_metadata", "token_no_default_policy", "token_strictly_bind_ip"])
        .duration("token_explicit_max_ttl", "token_explicit_max_ttl")?;
    Ok(())
}

/// Makes the parameters in [`RENAMED`]. The value of a `token_*` field wins over that of its
/// deprecated field.
fn convert_renamed(record: &mut Record, old: &[&str]) -> Result {
    let mut max_ttl = None;
    for parameter in RENAMED {
        let name = format!("token_{parameter}");
        let older = match old.iter().find(|field| is_older_field(field, parameter)) {
            Some(field) => take(record, field, parameter)?,
            None => None,
        };
        // The backend shows the older name only after a write with that name.
        let written = if older.is_some() { parameter } else { &name };
        let Some(mut value) = take(record, &name, parameter)?.or(older) else { continue };

        if parameter == "max_ttl" {
            max_ttl = value.as_i64();
        }
        // The source shortens such a TTL at each login, while the backend would refuse it.
        if parameter == "ttl"
            && let Some(max_ttl) = max_ttl
            && value.as_i64().is_some_and(|ttl| ttl > max_ttl)
        {
            value = max_ttl.into();
        }
        record.set(written, value);
    }
    Ok(())
}

/// Returns the name of a stored token type. Vault has stored names before 1.2, and numbers since then.
fn token_type(stored: &Value) -> Result<&'static str> {
    match (stored.as_u64(), stored.as_str()) {
        _ if stored.is_null() => Ok("default"),
        (Some(0), _) | (_, Some("" | "default")) => Ok("default"),
        (Some(1 | 3), _) | (_, Some("service" | "default-service")) => Ok("service"),
        (Some(2 | 4), _) | (_, Some("batch" | "default-batch")) => Ok("batch"),
        _ => Err(Error::item("its token_type is unknown")),
    }
}

/// Takes `field`, and converts it to the type of `parameter`. Returns `None` for zero and for an
/// empty list.
fn take(record: &mut Record, field: &str, parameter: &str) -> Result<Option<Value>> {
    let number = match parameter {
        "bound_cidrs" | "policies" => {
            let list: Vec<String> = record.take(field)?;
            return Ok(if list.is_empty() { None } else { Some(list.into()) });
        }
        "num_uses" => record.take(field)?,
        _ => record.take_seconds(field)?,
    };
    Ok(if number == 0 { None } else { Some(number.into()) })
}
