//! OpenAPI 3.0 documents, made from the descriptions of backends.
//!
//! The documents follow the conventions of Vault. A list is a GET request to a path that ends in a
//! slash, and the schema of a response describes its member `data`.

use std::collections::BTreeMap;

use logical::{
    Data, EndpointDescription, Flag, Operation, OperationDescription, PathAuth, Pattern, Writes,
};
use serde::Serialize;
use serde_json::{Value, json};

mod operation;
pub(crate) mod schemas;

use self::schemas::Schemas;

/// The place of a backend's endpoints in a [`Document`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Placement<'a> {
    /// Text before the patterns, such as `secret/` or `auth/{userpass_mount_path}/`.
    pub prefix: &'a str,
    /// Name and default value of the parameter in `prefix`, if it has one.
    pub parameter: Option<(&'a str, &'a str)>,
    /// Name of the backend's type, such as `kv-v2`. Operation IDs and schema names begin with it.
    pub name: &'a str,
    /// Tag of the operations: `secrets`, `auth` or `system`.
    pub tag: &'a str,
    /// Text that is appended to the operation IDs, or empty.
    pub context: &'a str,
}

/// An OpenAPI document. It serializes as JSON.
#[derive(Serialize)]
pub struct Document {
    openapi: &'static str,
    info: Value,
    paths: BTreeMap<String, Data>,
    components: Schemas,
    /// Number of operations that have asked for each ID.
    #[serde(skip)]
    ids: BTreeMap<String, usize>,
}

impl Default for Document {
    fn default() -> Self {
        let info = json!({
            "title": "Strongroom API",
            "description": "The HTTP API of Strongroom. All paths are prefixed with `/v1/`.",
            "version": env!("CARGO_PKG_VERSION"),
            "license": { "name": env!("CARGO_PKG_LICENSE") },
        });
        Self {
            openapi: "3.0.2",
            info,
            paths: BTreeMap::new(),
            components: Schemas::default(),
            ids: BTreeMap::new(),
        }
    }
}

impl Document {
    /// Removes and returns the paths. The schemas stay, and later operations still get unique IDs.
    pub fn take_paths(&mut self) -> BTreeMap<String, Data> {
        std::mem::take(&mut self.paths)
    }

    /// Adds the operations of an endpoint. If the document has an operation already, the first one
    /// stays, as the first matching pattern handles a request.
    pub fn add(&mut self, place: &Placement<'_>, endpoint: &EndpointDescription) {
        let has_list = endpoint.operations.iter().any(|it| it.operation == Operation::List);
        for described in &endpoint.operations {
            // One GET operation stands for the list and the scan.
            if described.operation == Operation::Scan && has_list {
                continue;
            }
            let Some(method) = http_method(described.operation) else { continue };

            let mut path = format!("/{}{}", place.prefix, template(endpoint.pattern.0));
            if described.operation.lists() && !path.ends_with('/') {
                path.push('/');
            }
            let item = self.paths.entry(path).or_insert_with(|| path_item(place, endpoint));
            if item.contains_key(method) {
                continue;
            }

            let name = operation_name(place, endpoint.pattern, described.operation);
            let mut object = operation::object(&name, endpoint, described, &mut self.components);
            object
                .insert("operationId".into(), unique_id(&mut self.ids, name, place.context).into());
            object.insert("tags".into(), json!([place.tag]));
            object.insert("x-flags".into(), flags(endpoint, described));

            item.insert(method.into(), object.into());
            add_vault_extensions(item, endpoint, described);
        }
    }
}

/// Returns the method under which a document shows an operation. It shows no requests for help.
fn http_method(operation: Operation) -> Option<&'static str> {
    match operation {
        Operation::Read | Operation::List | Operation::Scan => Some("get"),
        Operation::Create | Operation::Update => Some("post"),
        Operation::Patch => Some("patch"),
        Operation::Delete => Some("delete"),
        Operation::Header => Some("head"),
        Operation::Help => None,
    }
}

/// Returns a pattern with its parameters in braces, such as `data/{path}`.
pub(crate) fn template(pattern: &str) -> String {
    let segments = pattern.split('/').map(|segment| match segment.strip_prefix(':') {
        Some(name) => format!("{{{}}}", name.trim_end_matches('*')),
        None => segment.to_owned(),
    });
    segments.collect::<Vec<_>>().join("/")
}

/// Returns the members of a path's object that all its operations share.
fn path_item(place: &Placement<'_>, endpoint: &EndpointDescription) -> Data {
    let mut item = Data::from_iter([("description".to_owned(), endpoint.help.into())]);

    let parameters = path_parameters(place, endpoint);
    if !parameters.is_empty() {
        item.insert("parameters".into(), parameters.into());
    }

    if let Some(twins) = &endpoint.twins {
        let full = |twin: &String| format!("/{}{}", place.prefix, template(twin));
        item.insert("x-twins".into(), twins.iter().map(full).collect());
    }
    item
}

/// Returns the parameter for the path of the mount, if there is one, and those for the named segments.
fn path_parameters(place: &Placement<'_>, endpoint: &EndpointDescription) -> Vec<Value> {
    let mut parameters = Vec::new();
    if let Some((name, default)) = place.parameter {
        let schema = json!({ "type": "string", "default": default });
        parameters.push(path_parameter(name, "Path of the mount.", schema));
    }

    for name in endpoint.pattern.names() {
        let mut inputs = endpoint.operations.iter().map(|it| &it.input);
        let text = inputs.find_map(|it| it["properties"].get(name)?["description"].as_str());
        parameters.push(path_parameter(
            name,
            text.unwrap_or_default(),
            json!({ "type": "string" }),
        ));
    }
    parameters
}

fn path_parameter(name: &str, description: &str, schema: Value) -> Value {
    json!({
        "name": name, "description": description, "in": "path", "schema": schema,
        "required": true,
    })
}

/// Returns the names of the endpoint's flags that apply to an operation. A standby forwards each
/// request that writes or has a binary body, so these lose `OnStandbys`.
fn flags(endpoint: &EndpointDescription, described: &OperationDescription) -> Value {
    let is_forwarded = described.writes != Writes::Nothing || endpoint.body.is_some();
    let flags = endpoint.flags.iter().filter(|&&flag| !(flag == Flag::OnStandbys && is_forwarded));
    flags.map(|flag| format!("{flag:?}")).collect()
}

/// Adds the extensions of Vault that an operation causes to the object of its path.
fn add_vault_extensions(
    item: &mut Data,
    endpoint: &EndpointDescription,
    described: &OperationDescription,
) {
    let creates = endpoint.distinguishes_create && described.operation == Operation::Update;
    for (name, applies) in [
        ("x-vault-sudo", described.auth == PathAuth::Sudo),
        ("x-vault-unauthenticated", described.auth == PathAuth::None),
        ("x-vault-createSupported", creates),
    ] {
        if applies {
            item.insert(name.into(), true.into());
        }
    }
}

/// Returns the name of an operation, such as `kv-v2-read-data-path`.
fn operation_name(place: &Placement<'_>, pattern: Pattern, operation: Operation) -> String {
    let verb = if operation == Operation::Update { "write" } else { operation.name() };
    let words = [place.name, verb, pattern.0].into_iter();
    let words = words.flat_map(|text| text.split(|it: char| !it.is_ascii_alphanumeric()));
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-")
}

/// Returns an operation ID that no other operation has. A name has no underscore, so an ID with a
/// number never equals another name.
fn unique_id(ids: &mut BTreeMap<String, usize>, name: String, context: &str) -> String {
    let count = ids.entry(name.clone()).or_default();
    *count += 1;
    let id = if *count == 1 { name } else { format!("{name}_{count}") };
    if context.is_empty() { id } else { format!("{id}-{context}") }
}
