//! Prints responses, listings and documents as table, JSON or YAML.

pub mod document;
pub mod secret;
pub mod table;
pub mod text;
mod yaml;

#[cfg(test)]
mod tests;

use client::Reply;
use serde_json::{Map, Value};

use crate::{
    args::Args,
    failure::{Failure, Outcome},
    out,
    stdout::{self, Content},
    warnings,
};
pub use crate::{
    format::Format,
    show::{document::Document, secret::Secret},
};

/// Prints a document as JSON or YAML. Callers print tables themselves.
pub fn document(format: Format, document: &Document) {
    out::line(&serialized(format, document));

    if let Some(Value::Array(shown)) = document.value().get("warnings") {
        // The document has shown these warnings, so they are not printed again when the command
        // ends.
        warnings::discard(|warning| shown.iter().any(|it| it == warning));
    }
}

/// Returns a document as JSON or YAML, without a line end.
fn serialized(format: Format, document: &Document) -> String {
    match format {
        Format::Yaml => yaml::write(&document.value()).trim_end_matches('\n').to_owned(),
        Format::Table | Format::Json | Format::Raw => document.json(),
    }
}

/// Prints a command's result as a table, or as a document if the user has chosen JSON or another
/// format.
pub fn output(args: &Args, table: &str, other: &Document) {
    match args.format {
        Format::Table => out::line(table),
        format => document(format, other),
    }
}

/// Returns the data of a response. Some endpoints respond without an envelope; then the whole body
/// is the data.
pub fn data(reply: &Reply) -> Map<String, Value> {
    Secret::of(reply).and_then(|secret| secret.data().as_object().cloned()).unwrap_or_default()
}

/// Serializes a value as a JSON object and returns its fields.
pub fn members(value: &impl serde::Serialize) -> Map<String, Value> {
    match serde_json::to_value(value) {
        Ok(Value::Object(members)) => members,
        _ => Map::new(),
    }
}

/// Prints the response to a request that always returns data.
pub fn reply(args: &Args, reply: &Reply) -> Outcome {
    match Secret::of(reply) {
        Some(found) => secret(args, &found),
        None => Err(Failure::remote("The response contains no data")),
    }
}

/// Prints a response: one field, a table, or the whole document.
pub fn secret(args: &Args, secret: &Secret) -> Outcome {
    if secret.wrap_info().is_some() {
        stdout::declare(Content::Secret);
    }

    if let Some(field) = args.field() {
        let Some(value) = secret.field(field) else { return Err(no_field(field)) };
        return field_value(args, &value);
    }

    match args.format {
        Format::Table => {
            let rows = secret.rows();
            if !rows.is_empty() {
                out::line(&table::pairs(&rows));
            }
        }
        Format::Raw => {
            out::line(secret.raw().trim_end());
            warnings::discard(|warning| secret.warnings().contains(&warning));
        }
        Format::Json | Format::Yaml => document(args.format, &secret.document()),
    }
    Ok(())
}

/// Prints the properties of a token or lease. `-field` selects one of the properties, even if the
/// envelope of the response has a field of the same name, such as `renewable`.
pub fn properties(args: &Args, response: &Reply) -> Outcome {
    let data = Value::Object(data(response));
    match args.field() {
        Some(name) if data.get(name).is_some() => field(args, &data, name),
        _ => reply(args, response),
    }
}

/// Prints one field of an object. A field that is null counts as missing.
pub fn field(args: &Args, object: &Value, field: &str) -> Outcome {
    match object.get(field).filter(|value| !value.is_null()) {
        Some(value) => field_value(args, value),
        None => Err(no_field(field)),
    }
}

fn field_value(args: &Args, value: &Value) -> Outcome {
    match args.format {
        Format::Table | Format::Raw => out::value(&text::of(value)),
        Format::Json => out::value(&Document::Leaf(value.clone()).json()),
        Format::Yaml => document(args.format, &Document::Leaf(value.clone())),
    }
    Ok(())
}

fn no_field(field: &str) -> Failure {
    Failure::Local(format!("Field {field:?} not present in secret"))
}

/// Prints the names of a listing; with `-detailed`, a table with the information about each name.
///
/// `found` is `None` if the path has no entries. The command then fails with the exit code 2.
pub fn listing(args: &Args, path: &str, found: Option<&Secret>) -> Outcome {
    if let Some(wrapped) = found.filter(|secret| secret.wrap_info().is_some()) {
        return secret(args, wrapped);
    }

    let keys = found.and_then(|secret| secret.data().get("keys")).and_then(Value::as_array);
    let (Some(secret), Some(keys)) = (found, keys) else {
        return match args.format {
            Format::Table | Format::Raw => {
                Err(Failure::Remote(format!("No value found at {path}")))
            }
            Format::Json | Format::Yaml => {
                document(args.format, &Document::Leaf(Value::Object(Map::new())));
                Err(Failure::Exit(2))
            }
        };
    };

    match (args.format, args.detailed()) {
        (Format::Table | Format::Raw, detailed) => {
            let details = if detailed { secret.data().get("key_info") } else { None };
            out::line(&key_table(keys, details));
        }
        (form, true) => document(form, &secret.document()),
        (form, false) => document(form, &Document::Leaf(Value::Array(keys.clone()))),
    }
    Ok(())
}

/// Formats the sorted keys as a table. `details` maps each key to an object, and each field of
/// these objects becomes a column.
fn key_table(keys: &[Value], details: Option<&Value>) -> String {
    let details_of =
        |key: &Value| details.and_then(|all| all.get(key.as_str().unwrap_or_default()));
    let mut columns: Vec<&String> = keys
        .iter()
        .filter_map(details_of)
        .filter_map(Value::as_object)
        .flat_map(Map::keys)
        .collect();
    columns.sort();
    columns.dedup();

    let mut header = vec!["Keys"];
    header.extend(columns.iter().map(|column| column.as_str()));

    let mut keys: Vec<&Value> = keys.iter().collect();
    keys.sort_by_key(|key| key.as_str());
    let rows = keys.into_iter().map(|key| {
        let cell = |column: &&String| details_of(key).and_then(|info| info.get(column.as_str()));
        let mut row = vec![text::of(key)];
        row.extend(columns.iter().map(|c| cell(c).map(text::of).unwrap_or_default()));
        row
    });
    table::with_header(&header, rows)
}
