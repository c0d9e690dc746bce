//! `token …`: commands for tokens.

mod entity;
mod manage;
mod root;

use client::ApiRequest;
use serde_json::{Map, Value};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome,
    show::{self, Secret},
    stdout::{self, Content},
};

use crate::session::Session;

const CREATE: &[Flag] = &[
    Flag::text("display-name", "A display name for the token in audit logs."),
    Flag::text("entity-alias", "The entity alias to associate with the token. Requires -role."),
    Flag::duration("explicit-max-ttl", "The maximum TTL, which renewals cannot extend."),
    Flag::text("id", "The ID of the new token. The default is random."),
    Flag::pairs("metadata", "A key and value to store with the token. May be repeated."),
    Flag::boolean("no-default-policy", "Create the token without the \"default\" policy."),
    Flag::boolean(
        "orphan",
        "Create an orphan token, which remains valid when your token is revoked.",
    ),
    Flag::duration(
        "period",
        "Create a periodic token with this TTL after each renewal. It can be renewed indefinitely.",
    ),
    Flag::list(
        "policy",
        "A policy for the token. May be repeated. The default is your token's policies, unless \
         that is root.",
    ),
    Flag::boolean("renewable", "Whether the token can be renewed. The default is true."),
    Flag::text("role", "The token role to create the token with."),
    Flag::duration("ttl", "The token's TTL."),
    Flag::text("type", "The token type: service or batch."),
    Flag::number(
        "use-limit",
        "The maximum number of times the token can be used. 0 means no limit.",
    ),
];
const ACCESSOR: &[Flag] = &[Flag::boolean("accessor", "Treat the argument as a token accessor.")];
const INCREMENT: &[Flag] = &[Flag::duration(
    "increment",
    "The requested TTL, counted from now. The server may grant less.",
)
.with_aliases(&["i"])];
const FULFILLED: &[Flag] = &[Flag::boolean(
    "fail-if-not-fulfilled",
    "Exit with 1 if the server grants less than -increment. The token is still renewed.",
)];
const REVOKE: &[Flag] = &[
    Flag::boolean("self", "Revoke your current token."),
    Flag::text(
        "mode",
        "orphan: keep the child tokens; path: revoke all tokens whose creation path begins with the argument.",
    ),
    Flag::text("entity", "Revoke all tokens of the entity with this name or ID. Requires sudo."),
    Flag::boolean("dry-run", "With -entity, list the tokens and revoke nothing."),
];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "token create",
        summary: "Create a token",
        usage: "[options]",
        about: "Creates a token. Without -orphan, it is a child of your token and is revoked \
                together with it. Without -policy, it inherits your token's policies. A root token \
                needs -policy=root.",
        examples: &[
            ("Create a token with a one-hour TTL:", "strongroom token create -policy=app -ttl=1h"),
            (
                "Create a token that must be renewed each day:",
                "strongroom token create -policy=app -period=24h",
            ),
            (
                "Print only the token, for a script:",
                "strongroom token create -field=token -policy=app",
            ),
        ],
        flags: &[CREATE],
        globals: Globals::Field,
        arguments: Arguments::Exactly(0),
        run: create,
    },
    Command {
        name: "token lookup",
        summary: "Look up a token",
        usage: "[options] [TOKEN | ACCESSOR]",
        about: "Prints the properties of a token, such as its policies and its TTL. Without an \
                argument, looks up your own token.",
        examples: &[
            ("Look up your own token:", "strongroom token lookup"),
            ("Look up a token by its accessor:", "strongroom token lookup -accessor 9793c9b3e04a"),
        ],
        flags: &[ACCESSOR],
        globals: Globals::Field,
        arguments: Arguments::Between(0, 1),
        run: manage::lookup,
    },
    Command {
        name: "token renew",
        summary: "Renew a token",
        usage: "[options] [TOKEN | ACCESSOR]",
        about: "Extends a token's TTL. Without an argument, renews your own token.",
        examples: &[
            ("Renew your own token:", "strongroom token renew"),
            ("Extend it to half an hour from now:", "strongroom token renew -increment=30m"),
        ],
        flags: &[ACCESSOR, INCREMENT, FULFILLED],
        globals: Globals::Field,
        arguments: Arguments::Between(0, 1),
        run: manage::renew,
    },
    Command {
        name: "token revoke",
        summary: "Revoke a token",
        usage: "[options] [TOKEN | ACCESSOR]",
        about: "Revokes a token, its child tokens, and all their leases. Exits with 2 if the token \
                or accessor matches no valid token.",
        examples: &[
            ("Revoke your own token:", "strongroom token revoke -self"),
            ("Revoke a token by its accessor:", "strongroom token revoke -accessor 9793c9b3e04a"),
            ("Revoke all tokens of an entity:", "strongroom token revoke -entity=ada"),
        ],
        flags: &[ACCESSOR, REVOKE],
        globals: Globals::Http,
        arguments: Arguments::Between(0, 1),
        run: manage::revoke,
    },
    Command {
        name: "token capabilities",
        summary: "Print a token's capabilities on a path",
        usage: "[options] [TOKEN | ACCESSOR] PATH",
        about: "Prints the operations that a token may use at a path. Without a token, uses your own.",
        examples: &[(
            "Print your own capabilities:",
            "strongroom token capabilities secret/data/app",
        )],
        flags: &[ACCESSOR],
        globals: Globals::Format,
        arguments: Arguments::Between(1, 2),
        run: manage::capabilities,
    },
];

fn create(args: &Args) -> Outcome {
    let flags = &args.flags;
    let path = match flags.non_empty("role") {
        Some(role) => format!("auth/token/create/{role}"),
        None => "auth/token/create".to_owned(),
    };

    stdout::check(args, Content::Secret)?;
    let session = Session::open(args)?;
    root::refuse_unnamed(args, &session)?;

    let request = ApiRequest::post(path, Value::Object(create_request(args)));
    let reply = session.request("Error creating token", &request)?;
    match Secret::of(&reply) {
        Some(secret) => show::secret(args, &secret),
        None => Err(Failure::remote("Error creating token: the response contains no token")),
    }
}

/// Returns the body of the request that creates a token.
fn create_request(args: &Args) -> Map<String, Value> {
    let flags = &args.flags;
    let mut body = Map::new();
    let mut add = |name: &str, value: Option<Value>| {
        value.map(|value| body.insert(name.to_owned(), value));
    };
    let text = |name: &str| flags.text(name).map(Value::from);

    add("id", text("id"));
    add("display_name", text("display-name"));
    add("entity_alias", text("entity-alias"));
    add("type", text("type"));
    add("ttl", flags.ttl("ttl").map(Value::String));
    add("explicit_max_ttl", flags.ttl("explicit-max-ttl").map(Value::String));
    add("period", flags.ttl("period").map(Value::String));
    add("num_uses", flags.number("use-limit").map(Value::from));
    add("no_parent", flags.boolean("orphan").map(Value::Bool));
    add("no_default_policy", flags.boolean("no-default-policy").map(Value::Bool));
    add("renewable", flags.boolean("renewable").map(Value::Bool));

    if flags.has("policy") {
        // An empty `-policy` becomes `default`. With an empty list, the token would get all
        // policies of its parent.
        let mut names = flags.list("policy");
        if names.is_empty() {
            names.push("default");
        }
        add("policies", Some(Value::from(names)));
    }
    if flags.has("metadata") {
        let pairs = flags.pairs("metadata").into_iter();
        let pairs = pairs.map(|(name, value)| (name.to_owned(), Value::from(value)));
        add("meta", Some(Value::Object(pairs.collect())));
    }
    body
}
