//! The schemas of inputs and outputs, and the parameters that they declare.

use logical::{Data, Field, FieldType, NullMeaning, ValueFormat};
use schemars::{JsonSchema, Schema, SchemaGenerator, generate::SchemaSettings};
use serde_json::Value;

/// Keyword of a schema that lists the older names of a parameter.
const ALIASES: &str = "x-aliases";
/// Keyword of a schema for [`Field::stands_for`].
const STANDS_FOR: &str = "x-stands-for";
/// Keyword of a schema for [`Field::members`].
const MEMBERS: &str = "x-members";
/// Keyword of a schema that marks a parameter for which `null` has a meaning.
pub(super) const KEEPS_NULL: &str = "x-keeps-null";
/// Keyword of a schema that marks a parameter to which `null` gives its default.
pub(super) const NULL_RESETS: &str = "x-null-resets";
/// Keyword of a schema that marks a parameter for which `null` counts as missing.
const IGNORES_NULL: &str = "x-ignores-null";
/// Keyword of a schema that marks a value that responses leave out.
const SENSITIVE: &str = "writeOnly";

/// Returns the OpenAPI 3.0 schema of a type as it is deserialized.
pub(crate) fn of_input<T: JsonSchema>() -> Value {
    generate(SchemaSettings::for_deserialize, SchemaGenerator::into_root_schema_for::<T>)
}

/// Returns the OpenAPI 3.0 schema of a type as it is serialized.
pub(crate) fn of_output<T: JsonSchema>() -> Value {
    generate(SchemaSettings::for_serialize, SchemaGenerator::into_root_schema_for::<T>)
}

fn generate(
    direction: fn(SchemaSettings) -> SchemaSettings,
    root: fn(SchemaGenerator) -> Schema,
) -> Value {
    let mut settings = direction(SchemaSettings::openapi3());
    settings.inline_subschemas = true;
    settings.meta_schema = None;

    let mut schema = root(settings.into_generator());
    // These two come from the name and the doc comment of the Rust type.
    schema.remove("title");
    schema.remove("description");
    schema.into()
}

/// Returns the parameters that the schema of an input declares. Their texts are never freed, so this
/// runs once for each handler.
pub(crate) fn fields(schema: &Value) -> Vec<Field> {
    let mut fields = Vec::new();
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        let (kind, format) = type_and_format(property);
        let members = property[MEMBERS].as_array().into_iter().flatten();
        let field = Field {
            name: name.clone().leak(),
            kind,
            format,
            alias_of: None,
            null: null_meaning(schema, name, property),
            stands_for: leaked(&property[STANDS_FOR]),
            members: members.filter_map(leaked).collect::<Vec<_>>().leak(),
            is_ignored: false,
        };
        fields.push(field);

        for alias in aliases(schema, name) {
            fields.push(Field {
                name: alias.to_owned().leak(),
                alias_of: Some(field.name),
                ..field
            });
        }
    }
    fields
}

/// The name of a parameter or of a member of one, with its own members if it is an object with fixed
/// keys.
pub(crate) struct Shape {
    pub(crate) name: String,
    pub(crate) members: Vec<Self>,
}

/// Returns the members of an object under all their names, or none if its keys are not fixed.
pub(crate) fn shapes(schema: &Value) -> Vec<Shape> {
    if schema.get("additionalProperties").is_some_and(|others| others != false) {
        return listed_shapes(schema).collect();
    }
    let of_alternatives = alternatives(schema).flat_map(shapes);
    listed_shapes(schema).chain(declared_shapes(schema)).chain(of_alternatives).collect()
}

/// Returns the properties of a schema under all their names.
pub(crate) fn declared_shapes(schema: &Value) -> impl Iterator<Item = Shape> {
    schema["properties"].as_object().into_iter().flatten().flat_map(move |(name, property)| {
        let names = aliases(schema, name).chain([name.as_str()]);
        names.map(move |name| Shape { name: name.to_owned(), members: shapes(property) })
    })
}

fn listed_shapes(schema: &Value) -> impl Iterator<Item = Shape> {
    let names = schema[MEMBERS].as_array().into_iter().flatten().filter_map(Value::as_str);
    names.map(|name| Shape { name: name.to_owned(), members: Vec::new() })
}

/// Reports whether `field` chooses the same setting as the parameter or path segment `name`. One of
/// them may be an older name of the other, or stand for it in the path.
pub(crate) fn is_same_setting(all: &[Field], field: &Field, name: &str) -> bool {
    let setting = |it: &Field| it.alias_of.or(it.stands_for).unwrap_or(it.name);
    all.iter().any(|it| it.name == name && setting(it) == setting(field))
}

fn leaked(text: &Value) -> Option<&'static str> {
    Some(text.as_str()?.to_owned().leak())
}

/// Returns what `null` means for the parameter `name` of the schema `input`. `property` is the
/// parameter's own schema. The comment of [`Input`](super::Input) lists the rules.
fn null_meaning(input: &Value, name: &str, property: &Value) -> NullMeaning {
    let is_required =
        input["required"].as_array().is_some_and(|all| all.iter().any(|it| it == name));

    if property[KEEPS_NULL] == true {
        if property[NULL_RESETS] == true { NullMeaning::Reset } else { NullMeaning::Kept }
    } else if property[IGNORES_NULL] == true {
        NullMeaning::Missing
    } else if (is_required && property["type"] != "array") || !has_empty_value(property) {
        match property["default"].as_str() {
            Some(word) if property[NULL_RESETS] == true => {
                NullMeaning::Word(word.to_owned().leak())
            }
            _ => NullMeaning::Missing,
        }
    } else {
        NullMeaning::Empty
    }
}

/// Reports whether the empty value of a schema's type is valid. It is not for a choice of words, a
/// time, or an object with required members.
fn has_empty_value(schema: &Value) -> bool {
    ["enum", "const", "required"].iter().all(|keyword| schema.get(keyword).is_none())
        && !matches!(schema["format"].as_str(), Some("duration" | "date-time" | "cidr"))
        && alternatives(schema).next().is_none_or(has_empty_value)
}

/// Returns the older names of a parameter in the schema of an input.
pub(crate) fn aliases<'a>(
    schema: &'a Value,
    name: &str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let names = schema.get("properties").and_then(|all| all.get(name)?.get(ALIASES)?.as_array());
    names.into_iter().flatten().filter_map(Value::as_str)
}

/// Returns the type to which a parameter is converted, and the form in which policies compare it.
fn type_and_format(schema: &Value) -> (FieldType, ValueFormat) {
    let item = |keyword: &str| type_and_format(&schema[keyword]).0;
    let format = schema["format"].as_str().unwrap_or_default();

    let kind = match schema["type"].as_str().unwrap_or_default() {
        "integer" if format == "duration" => FieldType::Duration,
        "integer" => FieldType::Int,
        "string" => FieldType::String,
        "boolean" => FieldType::Bool,
        "array" if item("items") == FieldType::String => FieldType::List,
        "array" if item("items") == FieldType::Int => FieldType::IntList,
        "object" if item("additionalProperties") == FieldType::String => FieldType::Pairs,
        "object" => FieldType::Map,
        // An enum with documented variants, or an `Option` of one.
        _ => {
            return alternatives(schema)
                .next()
                .map_or((FieldType::Any, ValueFormat::Plain), type_and_format);
        }
    };

    let format = match (kind, format) {
        (FieldType::String, "duration") => ValueFormat::Duration,
        (_, "policy-names") => ValueFormat::PolicyNames,
        (_, "parameters") => ValueFormat::Parameters,
        (FieldType::String, "comma-separated") => ValueFormat::CommaSeparated,
        (_, "path") => ValueFormat::Path,
        (_, "location") => ValueFormat::Location,
        _ => ValueFormat::Plain,
    };
    (kind, format)
}

/// Returns the schemas from which a schema is composed, such as the variants of an enum.
fn alternatives(schema: &Value) -> impl Iterator<Item = &Value> {
    ["anyOf", "oneOf", "allOf"].into_iter().filter_map(|it| schema[it].as_array()).flatten()
}

/// Reports whether a schema has a sensitive value at any depth.
pub(crate) fn has_sensitive(schema: &Value) -> bool {
    match schema {
        Value::Object(members) => schema[SENSITIVE] == true || members.values().any(has_sensitive),
        Value::Array(items) => items.iter().any(has_sensitive),
        _ => false,
    }
}

/// Removes the sensitive members from an object with this schema, at any depth.
pub(crate) fn remove_sensitive(schema: &Value, data: &mut Data) {
    data.retain(|name, value| match schema["properties"].get(name) {
        Some(property) => is_shown(property, value),
        None => is_shown(&schema["additionalProperties"], value),
    });
    alternatives(schema).for_each(|alternative| remove_sensitive(alternative, data));
}

/// Removes the sensitive parts of a value, and reports whether the value itself may be shown.
fn is_shown(schema: &Value, value: &mut Value) -> bool {
    match value {
        Value::Object(members) => remove_sensitive(schema, members),
        Value::Array(items) => items.retain_mut(|item| is_shown(&schema["items"], item)),
        _ => {}
    }
    schema[SENSITIVE] != true && alternatives(schema).all(|it| is_shown(it, value))
}
