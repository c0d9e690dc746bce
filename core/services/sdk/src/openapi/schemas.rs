//! The schemas of handlers in the form that clients see, and the named schemas of a document.

use logical::Data;
use serde::Serialize;
use serde_json::{Value, json};

/// The member `components` of a document.
#[derive(Default, Serialize)]
pub(super) struct Schemas {
    schemas: Data,
}

impl Schemas {
    /// Adds the schema of an operation's request or response, and returns a reference to it. The
    /// mounts of one type share their schemas.
    pub(super) fn add(&mut self, operation: &str, suffix: &str, schema: Data) -> Value {
        let base = pascal_case(operation);
        let schema = Value::Object(schema);

        // A different schema with the same name gets a number.
        let mut name = format!("{base}{suffix}");
        let mut number = 1;
        while self.schemas.get(&name).is_some_and(|known| *known != schema) {
            number += 1;
            name = format!("{base}{number}{suffix}");
        }

        let reference = json!({ "$ref": format!("#/components/schemas/{name}") });
        self.schemas.insert(name, schema);
        reference
    }

    /// Moves the definitions of recursive types from a schema to the document.
    pub(super) fn adopt_definitions(&mut self, schema: &mut Data) {
        let mut components = schema.remove("components").unwrap_or_default();
        if let Some(Value::Object(definitions)) = components.get_mut("schemas") {
            self.schemas.append(definitions);
        }
    }
}

/// Turns a name such as `kv-v2-read` into `KvV2Read`.
fn pascal_case(name: &str) -> String {
    let mut result = String::new();
    for word in name.split('-') {
        let mut letters = word.chars();
        result.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        result.extend(letters);
    }
    result
}

/// Returns the published schema of a request, without the parameters named in `without`. Each older
/// name of a parameter becomes a deprecated parameter of its own.
pub(crate) fn input<'a>(schema: &Value, without: impl Iterator<Item = &'a str>) -> Data {
    let mut schema = schema.as_object().cloned().unwrap_or_default();
    if let Some(Value::Object(properties)) = schema.get_mut("properties") {
        let mut older = Data::new();
        for (name, property) in properties.iter_mut() {
            let Value::Object(property) = property else { continue };
            for alias in publish_parameter(property) {
                let mut copy = property.clone();
                copy.insert("description".into(), format!("Older name of `{name}`.").into());
                copy.insert("deprecated".into(), true.into());
                older.insert(alias, copy.into());
            }
        }

        properties.append(&mut older);
        for name in without {
            properties.remove(name);
        }
    }

    drop_stale_requirements(&mut schema);
    schema
}

/// Removes the keywords of the SDK from the schema of a parameter, and returns its older names.
fn publish_parameter(schema: &mut Data) -> Vec<String> {
    for keyword in ["x-ignores-null", "x-keeps-null", "x-null-resets", "x-stands-for", "x-members"]
    {
        schema.remove(keyword);
    }

    // An enum with documented variants has its type only in these variants.
    if let Some(Value::Array(variants)) = schema.get("oneOf")
        && variants.iter().all(|variant| variant["type"] == "string")
    {
        schema.insert("type".into(), "string".into());
    }

    // The type `integer` would forbid texts such as `1h`. A text can also hold seconds.
    if schema.get("format").is_some_and(|format| format == "duration") {
        schema.insert("type".into(), "string".into());
        if let Some(default) = schema.get_mut("default").filter(|it| it.is_number()) {
            *default = default.to_string().into();
        }
    }

    if schema.get("writeOnly").is_some_and(|it| *it == true) {
        schema.insert("x-vault-displayAttrs".into(), json!({ "sensitive": true }));
    }
    serde_json::from_value(schema.remove("x-aliases").unwrap_or_default()).unwrap_or_default()
}

/// Returns the schema of a response, without the fields that only requests have.
pub(super) fn output(schema: &Value) -> Data {
    let mut schema = schema.as_object().cloned().unwrap_or_default();
    if let Some(Value::Object(properties)) = schema.get_mut("properties") {
        properties.retain(|_, property| property["writeOnly"] != true);
        for property in properties.values_mut().filter_map(Value::as_object_mut) {
            property.remove("x-aliases");
            property.remove("x-stands-for");
        }
    }
    drop_stale_requirements(&mut schema);
    schema
}

/// Removes the names without a property from `required`. OpenAPI forbids an empty list.
fn drop_stale_requirements(schema: &mut Data) {
    let names = properties(schema).map(|(name, _)| name);
    let required: Vec<Value> =
        names.filter(|name| is_required(schema, name)).map(Value::from).collect();
    schema.remove("required");
    if !required.is_empty() {
        schema.insert("required".into(), required.into());
    }
}

/// Returns the names and schemas of the members of an object.
pub(crate) fn properties(schema: &Data) -> impl Iterator<Item = (&str, &Value)> {
    let properties = schema.get("properties").and_then(Value::as_object);
    properties.into_iter().flatten().map(|(name, schema)| (name.as_str(), schema))
}

/// Reports whether an object must have a member.
pub(crate) fn is_required(schema: &Data, name: &str) -> bool {
    let required = schema.get("required").and_then(Value::as_array);
    required.is_some_and(|names| names.iter().any(|it| it == name))
}
