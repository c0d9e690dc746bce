//! Refuses keys that a configuration file sets twice, because the first value would be lost.
//!
//! A later file may override a key of an earlier file.

use std::{collections::BTreeMap, sync::Arc};

use hcl::{Body, Item, Value};

use crate::{error::Result, section::Entry};

/// Blocks of which only the last one would count. Other repeated blocks add to each other, or the
/// code that reads them reports the repetition.
const SINGLE_BLOCKS: [&str; 3] = ["options", "data", "headers"];
/// Blocks whose keys are the operator's data, in which letter case matters.
const DATA_BLOCKS: [&str; 2] = ["data", "service_meta"];

/// Whether two keys that differ only in letter case are the same key.
#[derive(Clone, Copy)]
enum Case {
    Ignored,
    Significant,
}

/// Fails if a file repeats a key, at any depth.
pub(crate) fn refuse(file: &Arc<str>, body: &Body) -> Result<()> {
    refuse_in(file, body, Case::Ignored)
}

fn refuse_in(file: &Arc<str>, body: &Body, case: Case) -> Result<()> {
    let mut lines = BTreeMap::new();
    for item in &body.items {
        let key = match case {
            Case::Ignored => item.key.to_ascii_lowercase(),
            Case::Significant => item.key.clone(),
        };
        let inner_case = if DATA_BLOCKS.contains(&key.as_str()) { Case::Significant } else { case };
        let is_single = replaces_earlier(item, &key);

        if let Some(earlier) = lines.insert(key, item.at.line)
            && is_single
        {
            let problem = format!("was already set in line {earlier}; remove one of the two");
            return Err(Entry { file, item }.error(problem));
        }
        bodies(&item.value).into_iter().try_for_each(|inner| refuse_in(file, inner, inner_case))?;
    }
    Ok(())
}

/// Reports whether an item replaces an earlier one with the same key. Plain values do, and most
/// blocks do not.
fn replaces_earlier(item: &Item, key: &str) -> bool {
    bodies(&item.value).is_empty() || SINGLE_BLOCKS.contains(&key)
}

/// Returns the objects in a value: the value itself, or the elements of a list.
fn bodies(value: &Value) -> Vec<&Body> {
    match value {
        Value::Object(body) => vec![body],
        Value::List(values) => values.iter().flat_map(bodies).collect(),
        Value::String(_) | Value::Number(_) | Value::Bool(_) => Vec::new(),
    }
}
