//! The responses that a client has seen, and their comparison.

use std::{cell::RefCell, collections::BTreeSet};

use serde_json::{Value, json};

use super::Api;

/// Maximum number of characters of a value in a message.
const SHOWN_CHARACTERS_MAX: usize = 300;

/// Labeled values, in the order of the calls.
#[derive(Default)]
pub(crate) struct Seen(RefCell<Vec<(String, Value)>>);

impl Seen {
    /// Records any value.
    pub(crate) fn add(&self, label: &str, value: impl Into<Value>) {
        self.0.borrow_mut().push((label.to_owned(), value.into()));
    }

    /// Records the field `data` of a read that must succeed.
    pub(crate) async fn read(&self, api: &Api, path: &str) {
        self.read_without(api, path, &[]).await;
    }

    /// Records the field `data` of a read that must succeed, without the named fields.
    pub(crate) async fn read_without(&self, api: &Api, path: &str, fields: &[&str]) {
        let mut data = api.read(path).await;
        data.as_object_mut().unwrap().retain(|name, _| !fields.contains(&name.as_str()));
        self.add(&format!("GET {path}"), data);
    }

    /// Records the status and the field `data` of a list.
    pub(crate) async fn list(&self, api: &Api, path: &str) {
        self.call(api, &format!("LIST {path}"), Value::Null).await;
    }

    /// Records the status and the field `data` of a request, which may fail.
    pub(crate) async fn call(&self, api: &Api, line: &str, body: Value) {
        let reply = api.call(line, body).await;
        self.add(line, json!({ "status": reply.status.as_u16(), "data": reply.member("data") }));
    }

    /// Returns one line for each field that differs in `after`.
    pub(super) fn differences(&self, after: &Self) -> Vec<String> {
        let (before, after) = (self.0.borrow(), after.0.borrow());
        let mut lines = Vec::new();
        for ((label, old), (new_label, new)) in before.iter().zip(after.iter()) {
            if label != new_label {
                lines.push(format!("Vault got the call {label}, and Strongroom {new_label}"));
                return lines;
            }
            compare(&format!("{label} "), Some(old), Some(new), &mut lines);
        }
        if before.len() != after.len() {
            lines.push(format!(
                "Vault gave {} values, and Strongroom {}",
                before.len(),
                after.len()
            ));
        }
        lines
    }
}

fn compare(at: &str, old: Option<&Value>, new: Option<&Value>, lines: &mut Vec<String>) {
    match (old, new) {
        _ if old == new => {}
        (Some(Value::Object(old)), Some(Value::Object(new))) => {
            for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                compare(&format!("{at}.{name}"), old.get(name), new.get(name), lines);
            }
        }
        (Some(Value::Array(old)), Some(Value::Array(new))) if old.len() == new.len() => {
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                compare(&format!("{at}[{index}]"), Some(old), Some(new), lines);
            }
        }
        _ => lines.push(format!("{at}: Vault {}, Strongroom {}", shown(old), shown(new))),
    }
}

fn shown(value: Option<&Value>) -> String {
    let text = value.map_or_else(|| "(missing)".to_owned(), Value::to_string);
    text.chars().take(SHOWN_CHARACTERS_MAX).collect()
}
