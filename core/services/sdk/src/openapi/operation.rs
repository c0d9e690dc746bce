//! The object of one operation in an OpenAPI document: parameters, request body and responses.

use logical::{Data, EndpointDescription, Operation, OperationDescription};
use serde_json::{Value, json};

use super::schemas::{self, Schemas};

const JSON: &str = "application/json";
const MERGE_PATCH: &str = "application/merge-patch+json";

/// Returns the object of an operation, without its ID and tags. Its schemas are named after `name`.
pub(super) fn object(
    name: &str,
    endpoint: &EndpointDescription,
    described: &OperationDescription,
    components: &mut Schemas,
) -> Data {
    let mut object = Data::from_iter([("summary".to_owned(), endpoint.help.into())]);
    let mut input = schemas::input(&described.input, endpoint.pattern.names());
    components.adopt_definitions(&mut input);

    let binary = endpoint.body.filter(|_| described.operation == Operation::Update);
    if let Some(body) = binary {
        let schema = json!({ "type": "string", "format": "binary", "maxLength": body.bytes_max });
        object.insert("requestBody".into(), request_body(body.media_type, schema, true));
    }

    // Parameters go into the query, unless the operation has a JSON body.
    if binary.is_some() || !described.operation.writes() {
        let mut parameters = list_parameters(endpoint, described.operation);
        parameters.extend(query_parameters(&input));
        if !parameters.is_empty() {
            object.insert("parameters".into(), parameters.into());
        }
    } else if endpoint.is_free_form || schemas::properties(&input).next().is_some() {
        if endpoint.is_free_form {
            input.insert("additionalProperties".into(), true.into());
        }
        let media_type = if described.operation == Operation::Patch { MERGE_PATCH } else { JSON };
        let is_required = input.contains_key("required");
        let schema = components.add(name, "Request", input);
        object.insert("requestBody".into(), request_body(media_type, schema, is_required));
    }

    object.insert("responses".into(), responses(name, described, components));
    object
}

fn request_body(media_type: &str, schema: Value, is_required: bool) -> Value {
    json!({ "required": is_required, "content": { media_type: { "schema": schema } } })
}

/// Returns the parameters that turn a GET request into a list or a scan.
fn list_parameters(endpoint: &EndpointDescription, operation: Operation) -> Vec<Value> {
    if !operation.lists() {
        return Vec::new();
    }

    let all = endpoint.operations.iter().map(|it| it.operation);
    let kinds: Vec<_> = all.filter(|it| it.lists()).collect();
    let is_required = kinds.len() == 1;
    let description = match is_required {
        true => "Must be `true`.",
        false => "Either `list` or `scan` must be `true`.",
    };

    let parameter = |kind: &Operation| {
        json!({
            "name": kind.name(), "description": description, "in": "query",
            "schema": { "type": "string", "enum": ["true"] }, "required": is_required,
        })
    };
    kinds.iter().map(parameter).collect()
}

fn query_parameters(input: &Data) -> impl Iterator<Item = Value> {
    let own = schemas::properties(input).filter(|(name, _)| !matches!(*name, "list" | "scan"));
    own.map(|(name, schema)| {
        json!({
            "name": name, "description": schema["description"].as_str().unwrap_or_default(),
            "in": "query", "schema": schema, "required": schemas::is_required(input, name),
        })
    })
}

fn responses(name: &str, described: &OperationDescription, components: &mut Schemas) -> Value {
    let ok = json!({ "description": "OK" });
    let changes = described.operation.writes() || described.operation == Operation::Delete;
    match &described.output {
        Some(output) => {
            let mut output = schemas::output(output);
            components.adopt_definitions(&mut output);
            let schema = components.add(name, "Response", output);
            json!({ "200": { "description": "OK", "content": { JSON: { "schema": schema } } } })
        }
        // Without data, a response can still have a token, a warning or a raw body.
        None if changes && !described.is_login => {
            json!({ "200": ok, "204": { "description": "No Content" } })
        }
        None => json!({ "200": ok }),
    }
}
