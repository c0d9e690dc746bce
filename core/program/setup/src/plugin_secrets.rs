//! Hides the secrets in a `plugin` stanza, which come from the operator's file `FILE.grants`.

use hcl::{Body, Item, Value};
use server::{hcl_string, key_grant_settings};

use super::configuration;

/// The placeholder for a secret.
pub(super) const HIDDEN: &str = "(secret)";

/// Returns a stanza with a placeholder for each secret. A stanza with secrets loses its comments.
pub(super) fn hide(stanza: &str) -> String {
    // Nobody can tell where the secrets of a malformed stanza are.
    let Ok(written) = hcl::parse(stanza) else { return String::new() };

    let mut hidden = written.clone();
    hidden.items.iter_mut().for_each(|item| hide_value(&item.key, &mut item.value));

    if hidden == written { stanza.to_owned() } else { body_text(&hidden, 0) }
}

/// Replaces each secret in a value, at any depth. `key` is the name of the value.
fn hide_value(key: &str, value: &mut Value) {
    match value {
        Value::Object(body) => {
            body.items.iter_mut().for_each(|item| hide_value(&item.key, &mut item.value));
        }
        Value::List(values) => values.iter_mut().for_each(|value| hide_value(key, value)),
        _ if is_secret(key) => *value = Value::String(HIDDEN.to_owned()),
        _ => {}
    }
}

/// Reports whether a key is a secret of a key grant, or the arguments or variables of a program.
fn is_secret(key: &str) -> bool {
    let granted = ["aws-kms", "azure-key-vault"].into_iter().filter_map(key_grant_settings);
    let secrets = granted.flatten().filter(|it| it.is_secret).map(|it| &*it.name);
    secrets.chain(["args", "env"]).any(|name| name.eq_ignore_ascii_case(key))
}

/// Writes parsed HCL as text again. `depth` is the level of indentation.
fn body_text(body: &Body, depth: usize) -> String {
    body.items.iter().map(|item| item_text(item, depth)).collect()
}

fn item_text(item: &Item, depth: usize) -> String {
    let mut words = vec![configuration::key(&item.key)];
    words.extend(item.labels.iter().map(|label| hcl_string(label)));
    words.extend(item.assigned.then(|| "=".to_owned()));
    words.push(value_text(&item.value, depth));
    format!("{}{}\n", "  ".repeat(depth), words.join(" "))
}

fn value_text(value: &Value, depth: usize) -> String {
    match value {
        Value::String(text) => hcl_string(text),
        Value::Number(text) => text.clone(),
        Value::Bool(flag) => flag.to_string(),
        Value::List(values) => {
            let texts: Vec<_> = values.iter().map(|value| value_text(value, depth)).collect();
            format!("[{}]", texts.join(", "))
        }
        Value::Object(body) => {
            format!("{{\n{}{}}}", body_text(body, depth + 1), "  ".repeat(depth))
        }
    }
}
