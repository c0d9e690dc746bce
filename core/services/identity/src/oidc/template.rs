//! The templates of roles: JSON with placeholders such as `{{identity.entity.name}}`.
//!
//! A placeholder becomes one whole JSON value. So no name or metadata can add claims to a token.

use std::collections::BTreeMap;

use jiff::Timestamp;
use sdk::{Data, Error, Placeholder, Result, Scanner};
use serde_json::{Value, json};

use crate::{EntityAlias, Profile};

const TEMPLATE_BYTES_MAX: usize = 64 << 10;
/// Maximum size of a template with its values. Verifiers refuse much smaller tokens already.
const CLAIMS_BYTES_MAX: usize = 1 << 20;

/// Claims that a template cannot set.
const RESERVED: [&str; 10] =
    ["iat", "aud", "exp", "iss", "sub", "namespace", "nonce", "auth_time", "at_hash", "c_hash"];

/// Decodes the template of a role or a scope if it is in base64, and checks it.
pub(super) fn prepare(template: &mut String) -> Result<()> {
    let decoded = crypto::base64::decode(template.trim());
    if let Some(text) = decoded.ok().and_then(|bytes| String::from_utf8(bytes).ok()) {
        *template = text;
    }
    validate(template)
}

pub(super) fn validate(template: &str) -> Result<()> {
    if template.len() > TEMPLATE_BYTES_MAX {
        return Err(Error::invalid(format!(
            "template can have at most {TEMPLATE_BYTES_MAX} bytes"
        )));
    }

    let claims = fill(template, None, Timestamp::UNIX_EPOCH)?;
    match RESERVED.into_iter().find(|name| claims.contains_key(*name)) {
        None => Ok(()),
        Some(name) => Err(Error::invalid(format!(
            "top level key {name:?} not allowed. Restricted keys: {}",
            RESERVED.join(", ")
        ))),
    }
}

/// Returns the claims of a template for an entity.
pub(super) fn render(template: &str, profile: &Profile, now: Timestamp) -> Result<Data> {
    claims(template, Some(profile), now)
}

/// Works like [`render`]. Without a profile, all values are empty.
pub(super) fn claims(template: &str, profile: Option<&Profile>, now: Timestamp) -> Result<Data> {
    let mut claims = fill(template, profile, now)?;
    // The name of a claim may come from a placeholder.
    claims.retain(|name, _| !RESERVED.contains(&name.as_str()));
    Ok(claims)
}

/// Replaces the placeholders and parses the result. Without a profile, all values are empty.
fn fill(template: &str, profile: Option<&Profile>, now: Timestamp) -> Result<Data> {
    let invalid = |why: String| Error::invalid(format!("error parsing template: {why}"));
    let mut scanner = Scanner::new(sdk::trim(template));
    if scanner.rest().is_empty() {
        return Ok(Data::new());
    }

    let mut text = String::new();
    let mut is_quoted = false;
    let unbalanced = |_| invalid("unbalanced templating characters".to_owned());
    while let Some(Placeholder { before, name }) = scanner.placeholder().map_err(unbalanced)? {
        let value = time_value(name, now).or_else(|| entity_value(name, profile));
        let value = value.ok_or_else(|| invalid(format!("unknown placeholder {name:?}")))?;

        // Inside a JSON string, only a number is allowed. The quotes of another value would end the
        // string.
        is_quoted ^= toggles_quotes(before);
        if is_quoted && !value.is_number() {
            return Err(invalid(format!("remove the quotes around the placeholder {name:?}")));
        }

        text.extend([before, &value.to_string()]);
        if text.len() > CLAIMS_BYTES_MAX {
            return Err(invalid(format!("the claims have more than {CLAIMS_BYTES_MAX} bytes")));
        }
    }

    text += scanner.rest();
    exact_json::check(text.as_bytes()).map_err(|error| Error::invalid(error.to_string()))?;

    serde_json::from_str(&text).map_err(|why| {
        let line = why.line();
        Error::invalid(format!("error parsing template JSON: it is no JSON object (line {line})"))
    })
}

/// Reports whether a piece of JSON has an odd number of quotes that begin or end a string.
fn toggles_quotes(json: &str) -> bool {
    let mut bytes = json.bytes();
    let mut is_odd = false;

    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_odd = !is_odd,
            b'\\' => drop(bytes.next()),
            _ => {}
        }
    }

    is_odd
}

fn time_value(name: &str, now: Timestamp) -> Option<Value> {
    let seconds = |text| logical::duration::seconds(text).ok();
    let offset = match name.strip_prefix("time.now")? {
        "" => 0,
        rest => match rest.strip_prefix('.')?.split_once('.')? {
            ("plus", duration) => seconds(duration)?,
            ("minus", duration) => seconds(duration)?.checked_neg()?,
            _ => return None,
        },
    };

    Some(now.as_second().saturating_add(offset).into())
}

/// Returns the value of a placeholder for an entity. A missing alias or key gives an empty value.
fn entity_value(name: &str, profile: Option<&Profile>) -> Option<Value> {
    let name = name.strip_prefix("identity.entity.")?;
    let entity = profile.map(|profile| &profile.entity);
    if let Some((accessor, field)) = name.strip_prefix("aliases.").and_then(|it| it.split_once('.'))
    {
        return alias_value(field, entity.and_then(|entity| entity.alias(accessor)));
    }

    let groups = profile.into_iter().flat_map(|profile| &profile.groups);
    match name {
        "id" => Some(text_value(entity.map(|entity| &entity.id))),
        "name" => Some(text_value(entity.map(|entity| &entity.name))),
        "groups.ids" => Some(groups.map(|group| group.id.as_str()).collect()),
        "groups.names" => Some(groups.map(|group| group.name.as_str()).collect()),
        _ => map_value(name, "metadata", entity.map(|entity| &entity.metadata)),
    }
}

fn alias_value(field: &str, alias: Option<&EntityAlias>) -> Option<Value> {
    let metadata = alias.map(|alias| &alias.metadata);
    let custom_metadata = alias.map(|alias| &alias.custom_metadata);

    match field {
        "id" => Some(text_value(alias.map(|alias| &alias.id))),
        "name" => Some(text_value(alias.map(|alias| &alias.name))),
        _ => map_value(field, "metadata", metadata)
            .or_else(|| map_value(field, "custom_metadata", custom_metadata)),
    }
}

fn text_value(text: Option<&String>) -> Value {
    text.map_or("", String::as_str).into()
}

/// Returns the whole map if `name` is `field`, or one of its values if `name` is `field.KEY`.
fn map_value(name: &str, field: &str, map: Option<&BTreeMap<String, String>>) -> Option<Value> {
    Some(match name.strip_prefix(field)? {
        "" => map.map_or_else(|| json!({}), |map| json!(map)),
        rest => {
            let key = rest.strip_prefix('.')?;
            text_value(map.and_then(|map| map.get(key)))
        }
    })
}
