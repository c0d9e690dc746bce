//! The `initialize` stanzas: requests with which a new server configures itself.

use std::{collections::BTreeSet, fmt, path::PathBuf};

use hcl::{Body, Item, Value};

use crate::{
    error::{Location, Result},
    section::{Entry, Section},
};

const KEY: &str = "initialize";
/// Maximum number of requests in all stanzas together.
const REQUESTS_MAX: usize = 1000;

/// A stanza `initialize "name" { … }`.
#[derive(Clone, Debug)]
pub struct InitStanza {
    /// Name by which later requests refer to the stanza.
    pub name: String,
    /// Condition under which the requests are sent.
    pub when: Option<Expression>,
    /// The requests, in the order of the file.
    pub requests: Vec<InitRequestBlock>,
    /// Position of the stanza in the configuration files.
    pub location: Location,
}

/// The key `initialize_first_node`: the Raft node that creates the cluster.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum FirstNode {
    /// `true`: this node creates the cluster.
    This,
    /// `false`: this node only joins.
    Other,
    /// The node with this `node_id` creates the cluster.
    Named(String),
}

/// Reads `initialize_first_node`. Other spellings of a boolean, such as `1`, are node IDs.
pub(crate) fn first_node(root: &mut Section<'_>) -> Result<Option<FirstNode>> {
    Ok(root.text("initialize_first_node")?.map(|text| match text.as_str() {
        "true" => FirstNode::This,
        "false" => FirstNode::Other,
        _ => FirstNode::Named(text),
    }))
}

/// A block `request "name" { … }`.
#[derive(Clone, Debug)]
pub struct InitRequestBlock {
    /// Name by which later requests refer to this request and its response.
    pub name: String,
    /// Name of the operation, as in the capabilities of a policy.
    pub operation: Expression,
    /// API path without `/v1/`.
    pub path: Expression,
    /// Token of the request. The default is the root token.
    pub token: Option<Expression>,
    /// Parameters of the request.
    pub data: Option<Expression>,
    /// HTTP headers of the request.
    pub headers: Option<Expression>,
    /// Whether the initialization continues if the request fails.
    pub allow_failure: Option<Expression>,
    /// Condition under which the request is sent.
    pub when: Option<Expression>,
    /// Position of the block in the configuration files.
    pub location: Location,
}

/// A value in a request, whose parts may come from sources.
#[derive(Clone)]
pub enum Expression {
    /// A string.
    Text(String),
    /// A number, as the file spells it.
    Number(String),
    /// A boolean.
    Bool(bool),
    /// A list.
    List(Vec<Self>),
    /// An object, with its members in the order of the file.
    Object(Vec<(String, Self)>),
    /// An object with the key `eval_source`.
    Source(ValueSource, EvalType),
}

/// Prints no content, because a value may be a secret.
impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Expression(..)")
    }
}

/// The origin of a value that the server determines when it sends the request.
#[derive(Clone, Debug)]
pub enum ValueSource {
    /// An environment variable of the server.
    Variable {
        /// Name of the variable.
        name: String,
        /// Whether a missing variable is an error. Otherwise it gives an empty string.
        is_required: bool,
    },
    /// The content of a file.
    File(PathBuf),
    /// A field of an earlier request or of its response.
    Earlier {
        /// Name of the stanza that contains the request.
        stanza: String,
        /// Name of the request.
        request: String,
        /// Whether the field belongs to the response.
        is_response: bool,
        /// Names of nested members, or indexes of lists.
        selector: Vec<String>,
    },
}

/// The type to which the value of a source is converted.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum EvalType {
    /// `string`
    Text,
    /// `int`
    Integer,
    /// `float64`
    Float,
    /// `bool`
    Bool,
    /// `[]string`
    Texts,
    /// `map`
    Object,
    /// `any`, which converts nothing.
    Any,
}

/// The requests that have been read so far, each as the names of its stanza and of itself. A value
/// may refer only to these requests.
type KnownRequests = BTreeSet<(String, String)>;

/// Reads all `initialize` stanzas. Returns `None` if there are none.
pub(crate) fn read(root: &mut Section<'_>) -> Result<Option<Vec<InitStanza>>> {
    let mut stanzas = Vec::<InitStanza>::new();
    let mut known = KnownRequests::new();
    for mut section in root.sections(KEY, 1)? {
        let name = checked_name(&section, KEY)?;
        if stanzas.iter().any(|earlier| earlier.name == name) {
            return Err(section.error(KEY, format!("the name {name:?} is used twice; rename one")));
        }

        let when = read_expression(&mut section, "when", &known)?;
        let requests = read_requests(&mut section, &name, &mut known)?;
        section.refuse_unknown()?;
        if requests.is_empty() {
            return Err(section.error(KEY, "must contain a block request \"NAME\" { … }"));
        }

        stanzas.push(InitStanza { name, when, requests, location: section.location() });
    }
    Ok((!stanzas.is_empty()).then_some(stanzas))
}

/// Reads the requests of one stanza, and adds each to `known` so that later ones can refer to it.
fn read_requests(
    section: &mut Section<'_>,
    stanza: &str,
    known: &mut KnownRequests,
) -> Result<Vec<InitRequestBlock>> {
    let mut requests = Vec::new();
    for mut block in section.sections("request", 1)? {
        let request = read_request(&mut block, known)?;
        if !known.insert((stanza.to_owned(), request.name.clone())) {
            let problem = format!("the name {:?} is used twice; rename one", request.name);
            return Err(block.error("request", problem));
        }
        if known.len() > REQUESTS_MAX {
            let problem = format!("at most {REQUESTS_MAX} requests are allowed");
            return Err(block.error("request", problem));
        }
        requests.push(request);
    }
    Ok(requests)
}

fn read_request(block: &mut Section<'_>, known: &KnownRequests) -> Result<InitRequestBlock> {
    let mut required =
        |key| read_expression(block, key, known)?.ok_or_else(|| block.missing(key, "is missing"));
    let operation = required("operation")?;
    let path = required("path")?;

    let request = InitRequestBlock {
        name: checked_name(block, "request")?,
        operation,
        path,
        token: read_expression(block, "token", known)?,
        data: read_expression(block, "data", known)?,
        headers: read_expression(block, "headers", known)?,
        allow_failure: read_expression(block, "allow_failure", known)?,
        when: read_expression(block, "when", known)?,
        location: block.location(),
    };
    block.refuse_unknown()?;
    Ok(request)
}

/// Returns the label of a stanza or request, if the label is a valid name.
fn checked_name(section: &Section<'_>, key: &str) -> Result<String> {
    let name = section.label(0);
    let is_valid = name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    let problem = "its name must consist of letters, digits, _ and -, and begin with a letter or _";
    if is_valid { Ok(name) } else { Err(section.error(key, problem)) }
}

/// Reads the value of an optional key.
fn read_expression(
    section: &mut Section<'_>,
    key: &'static str,
    known: &KnownRequests,
) -> Result<Option<Expression>> {
    section.entry(key).map(|entry| convert_entry(entry, known)).transpose()
}

/// Converts the value of an entry. The labels of a block become nested objects.
fn convert_entry(entry: Entry<'_>, known: &KnownRequests) -> Result<Expression> {
    let Item { labels, value, .. } = entry.item;
    let nest = |inner, label: &String| Expression::Object(vec![(label.clone(), inner)]);
    Ok(labels.iter().rev().fold(convert_value(entry, value, known)?, nest))
}

fn convert_value<'a>(
    entry: Entry<'a>,
    value: &'a Value,
    known: &KnownRequests,
) -> Result<Expression> {
    Ok(match value {
        Value::String(text) => Expression::Text(text.clone()),
        Value::Number(text) => Expression::Number(text.clone()),
        Value::Bool(value) => Expression::Bool(*value),
        Value::List(values) => Expression::List(
            values.iter().map(|value| convert_value(entry, value, known)).collect::<Result<_>>()?,
        ),
        Value::Object(body) if body.last("eval_source").is_some() => {
            read_source(entry, body, known)?
        }
        Value::Object(body) => {
            let member = |item: &Item| {
                Ok((item.key.clone(), convert_entry(Entry { file: entry.file, item }, known)?))
            };
            Expression::Object(body.items.iter().map(member).collect::<Result<_>>()?)
        }
    })
}

/// Reads an object with the key `eval_source`, which says where the server gets a value from.
fn read_source<'a>(entry: Entry<'a>, body: &'a Body, known: &KnownRequests) -> Result<Expression> {
    let section = &mut Section::of_object(entry, body);
    let source = match required_text(section, "eval_source")?.as_str() {
        "env" => ValueSource::Variable {
            name: required_text(section, "env_var")?,
            is_required: section.is_on("require_present")?,
        },
        "file" => ValueSource::File(required_text(section, "path")?.into()),
        "request" => read_reference(section, "request_name", known)?,
        "response" => read_reference(section, "response_name", known)?,
        other => {
            let problem = format!("{other:?} is not supported; use env, file, request or response");
            return Err(section.error("eval_source", problem));
        }
    };
    let kind = section.parsed("eval_type", eval_type)?.unwrap_or(EvalType::Any);
    section.refuse_unknown()?;
    Ok(Expression::Source(source, kind))
}

/// Reads a reference to a field of an earlier request or of its response. `key` is `request_name`
/// or `response_name`, and selects between the two.
fn read_reference(
    section: &mut Section<'_>,
    key: &'static str,
    known: &KnownRequests,
) -> Result<ValueSource> {
    let names = (required_text(section, "initialize_name")?, required_text(section, key)?);
    if !known.contains(&names) {
        let problem = format!("no earlier request is named {:?} in {:?}", names.1, names.0);
        return Err(section.error(key, problem));
    }
    let selector = section.list("field_selector")?;
    if selector.is_empty() {
        return Err(section.missing("field_selector", "is missing"));
    }
    let (stanza, request) = names;
    Ok(ValueSource::Earlier { stanza, request, is_response: key == "response_name", selector })
}

fn required_text(section: &mut Section<'_>, key: &'static str) -> Result<String> {
    section.text(key)?.ok_or_else(|| section.missing(key, "is missing"))
}

fn eval_type(name: &str) -> Result<EvalType, String> {
    Ok(match name {
        "string" => EvalType::Text,
        "int" => EvalType::Integer,
        "float64" => EvalType::Float,
        "bool" => EvalType::Bool,
        "[]string" => EvalType::Texts,
        "map" | "map[string]any" | "map[string]interface{}" => EvalType::Object,
        "any" | "interface{}" => EvalType::Any,
        _ => return Err("must be string, int, float64, bool, []string, map or any".to_owned()),
    })
}
