//! `policy explain`: which rule allows or denies a request, and who can reach a path.

use client::ApiRequest;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pairs,
    show::{self, Document, table, text::printable},
};

use crate::session::Session;

/// Exit code if the policies deny the request. Errors have the codes 1 and 2.
const DENIED: u8 = 3;

const FLAGS: &[Flag] = &[
    Flag::text("accessor", "Explain for the token with this accessor."),
    Flag::text("entity", "Explain for the entity with this name."),
    Flag::text("entity-id", "Explain for the entity with this ID."),
    Flag::list(
        "policy",
        "Explain for a token with these policies, optionally combined with an entity. May be \
         repeated.",
    ),
    Flag::boolean("who", "List the policies, entities and groups that can access the path."),
];

pub(super) const EXPLAIN: Command = Command {
    name: "policy explain",
    summary: "Show which rule allows or denies a request",
    usage: "[options] [OPERATION] PATH [DATA K=V...]",
    about: "Shows whether policies allow a request, and which rules determine the result. The \
            request is not sent. OPERATION is read (the default), write, create, update, patch, \
            delete, list or scan. PATH is an API path, such as secret/data/app. -wrap-ttl applies \
            to the explained request. The exit code is 3 if the request is denied.",
    examples: &[
        ("Find out why you cannot read a secret:", "strongroom policy explain secret/data/app"),
        (
            "Check a write by an entity:",
            "strongroom policy explain -entity=alice write secret/data/app",
        ),
        (
            "Test a policy with parameters:",
            "strongroom policy explain -policy=ci write auth/token/create ttl=1h",
        ),
        ("See who can access a path:", "strongroom policy explain -who secret/data/app"),
    ],
    flags: &[FLAGS],
    globals: Globals::Format,
    arguments: Arguments::AtLeast(1),
    run: |args| if args.flags.is("who") { who_can(args) } else { explain(args) },
};

/// The response of `sys/policies/explain`.
#[derive(Deserialize)]
struct Explanation {
    allowed: bool,
    operation: String,
    path: String,
    message: String,
    rules: Vec<Rule>,
    #[serde(flatten)]
    notes: Notes,
}

#[derive(Deserialize)]
struct Notes {
    /// Whether the server has left out objects that the caller may not read.
    incomplete: bool,
    hints: Vec<String>,
}

/// A rule of a policy for the path, and its effect on the request.
#[derive(Deserialize)]
struct Rule {
    policy: String,
    line: u32,
    pattern: String,
    capabilities: Vec<String>,
    effect: String,
    #[serde(default)]
    origins: Vec<Origin>,
}

/// The place from which the explained token or entity gets a policy.
#[derive(Deserialize)]
struct Origin {
    #[serde(rename = "type")]
    kind: String,
    name: Option<String>,
}

/// The response of `sys/policies/who-can`.
#[derive(Deserialize)]
struct WhoCan {
    policies: Vec<PolicyAccess>,
    #[serde(flatten)]
    notes: Notes,
}

/// The access that one policy gives to the path, and who has the policy.
#[derive(Deserialize)]
struct PolicyAccess {
    name: String,
    allows: Vec<String>,
    /// Operations that the policy allows only under conditions.
    may_allow: Vec<String>,
    denies: bool,
    rules: Vec<Rule>,
    entities: Vec<Holder>,
    groups: Vec<Holder>,
    truncated: bool,
}

/// An entity or a group that has a policy.
#[derive(Deserialize)]
struct Holder {
    name: String,
}

fn explain(args: &Args) -> Outcome {
    // A first word that a path follows is the operation.
    let has_operation = args.arguments.len() > 1 && !args.argument(0).contains('/');
    let named = if has_operation { args.argument(0) } else { "read" };
    // A write is a creation or an update, so both are explained.
    let operations: &[&str] = match named {
        "write" | "put" => &["create", "update"],
        "get" => &["read"],
        other => &[other],
    };

    let path_index = usize::from(has_operation);
    let session = Session::open(args)?;
    let mut body = json!({
        "path": args.name(path_index).trim_start(),
        "parameters": pairs::parse(args.rest(path_index + 1))?,
        "accessor": args.flags.text("accessor"),
        "entity_name": args.flags.text("entity"),
        "entity_id": args.flags.text("entity-id"),
        "policies": args.flags.has("policy").then(|| args.flags.list("policy")),
        "wrap_ttl": Some(&session.client().settings().wrap_ttl).filter(|ttl| !ttl.is_empty()),
    });
    let session = session.without_wrapping();

    let mut documents = Vec::new();
    let mut all = Vec::new();
    for &operation in operations {
        if let Some(members) = body.as_object_mut() {
            members.insert("operation".to_owned(), operation.into());
        }
        let Answer { document, parsed: explanation } =
            ask::<Explanation>(&session, "explain", body.clone())?;

        // Many endpoints check a creation as an update. Both explanations are then equal, and one
        // is enough.
        if !documents.contains(&document) {
            documents.push(document);
            all.push(explanation);
        }
    }

    let mut parts: Vec<_> = all.iter().flat_map(paragraphs).collect();
    parts.extend(
        all.iter().flat_map(|it| it.notes.paragraphs()).collect::<std::collections::BTreeSet<_>>(),
    );

    let document =
        if operations.len() > 1 { documents.into() } else { documents.pop().unwrap_or_default() };
    show::output(args, &parts.join("\n\n"), &Document::Leaf(document));
    if all.iter().all(|explanation| explanation.allowed) {
        Ok(())
    } else {
        Err(Failure::Exit(DENIED))
    }
}

/// The data of a response, as it is and parsed.
struct Answer<T> {
    document: Value,
    parsed: T,
}

fn ask<T: DeserializeOwned>(session: &Session, endpoint: &str, body: Value) -> Outcome<Answer<T>> {
    let request = ApiRequest::post(format!("sys/policies/{endpoint}"), body);
    let data =
        Value::Object(show::data(&session.request("Error explaining the policies", &request)?));
    let parsed = T::deserialize(&data)
        .map_err(|error| Failure::Remote(format!("Unexpected response: {error}")))?;
    Ok(Answer { document: data, parsed })
}

fn paragraphs(explanation: &Explanation) -> Vec<String> {
    let Explanation { allowed, operation, path, message, rules, .. } = explanation;
    let verdict = if *allowed { "Allowed" } else { "Denied" };
    let mut parts =
        vec![printable(&format!("{verdict}: {operation} on {path}, because {message}."))];
    if !rules.is_empty() {
        let header = ["Policy", "Line", "Path", "Capabilities", "From", "Effect"];
        parts.push(table::with_header(&header, rules.iter().map(|rule| rule.row(operation))));
    }
    parts
}

impl Rule {
    fn row(&self, operation: &str) -> Vec<String> {
        let origins = self.origins.iter().map(|Origin { kind, name }| match name {
            Some(name) => format!("{kind} {name}"),
            None => kind.clone(),
        });

        let effect = match self.effect.as_str() {
            "grants" => format!("applies, has {operation}"),
            "lacks_capability" => format!("applies, lacks {operation}"),
            "denies" => "applies, denies".to_owned(),
            "overruled" => "overruled by deny".to_owned(),
            "outranked" => "ignored: another path has priority".to_owned(),
            "unfilled_template" => "ignored: the template has no value".to_owned(),
            other => format!("ignored: {other}"),
        };

        let line = self.line.to_string();
        let origins = origins.collect::<Vec<_>>().join(", ");
        let cells =
            [&self.policy, &line, &self.pattern, &self.capabilities.join(", "), &origins, &effect];
        cells.map(|cell| printable(cell)).into()
    }
}

impl Notes {
    fn paragraphs(&self) -> Vec<String> {
        let hints = self.hints.iter().map(|hint| format!("Hint: {}", printable(hint)));
        let note = "Note: Policies, entities and groups that you may not read are left out.";
        hints.chain(self.incomplete.then(|| note.to_owned())).collect()
    }
}

fn who_can(args: &Args) -> Outcome {
    let has_subject =
        ["accessor", "entity", "entity-id", "policy"].iter().any(|it| args.flags.has(it));
    if args.arguments.len() > 1 || has_subject {
        return Err(Failure::local(
            "-who takes only a path, and shows all operations and all holders",
        ));
    }

    let session = Session::open(args)?.without_wrapping();
    let body = json!({ "path": args.name(0).trim_start() });
    let Answer { document, parsed: found } = ask::<WhoCan>(&session, "who-can", body)?;

    let mut parts = if found.policies.is_empty() {
        vec!["No policy has a rule for this path. Root tokens can always reach it.".to_owned()]
    } else {
        let header = ["Policy", "Lines", "Access", "Entities", "Groups"];
        vec![table::with_header(&header, found.policies.iter().map(PolicyAccess::row))]
    };
    parts.extend(found.notes.paragraphs());
    show::output(args, &parts.join("\n\n"), &Document::Leaf(document));

    if found.policies.iter().any(|reach| reach.truncated) {
        out::warning("WARNING! A policy has more entities or groups than the server lists.");
    }
    Ok(())
}

impl PolicyAccess {
    fn row(&self) -> Vec<String> {
        let names =
            |all: &[Holder]| all.iter().map(|it| it.name.as_str()).collect::<Vec<_>>().join(", ");
        let mut access = self.allows.clone();
        access.extend(
            self.may_allow.iter().map(|operation| format!("{operation} (with conditions)")),
        );
        if self.denies {
            access.push("deny".to_owned());
        }

        let lines: Vec<_> = self.rules.iter().map(|rule| rule.line.to_string()).collect();
        let cells = [
            &self.name,
            &lines.join(", "),
            &access.join(", "),
            &names(&self.entities),
            &names(&self.groups),
        ];
        cells.map(|cell| printable(cell)).into()
    }
}
