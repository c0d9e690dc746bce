//! `namespace …`: creates, lists, locks and deletes namespaces.

use client::{ApiRequest, Method};
use serde_json::{Map, Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out,
    show::{self, Document, Format, Secret},
    stdout::{self, Content},
};

use crate::session::Session;

const NAMESPACES: &str = "sys/namespaces";

const METADATA: &[Flag] = &[Flag::pairs(
    "custom-metadata",
    "A custom metadata key and value. Metadata is not secret. May be repeated.",
)];
const REMOVE: &[Flag] =
    &[Flag::list("remove-custom-metadata", "A custom metadata key to remove. May be repeated.")];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "namespace create",
        summary: "Create a namespace",
        usage: "[options] NAME",
        about: "Creates a child of the current namespace. If it exists, replaces its custom \
                metadata.",
        examples: &[
            ("Create a namespace:", "strongroom namespace create team"),
            ("Create one inside it:", "strongroom namespace create -namespace=team app"),
        ],
        flags: &[METADATA],
        globals: Globals::Field,
        arguments: Arguments::Exactly(1),
        run: |args| change(args, Method::PUT, "Error creating namespace"),
    },
    Command {
        name: "namespace delete",
        summary: "Delete a namespace with all its data",
        usage: "[options] NAME",
        about: "Deletes a child of the current namespace, which must have no children itself. Its \
                tokens become invalid immediately. The server then revokes its leases and deletes \
                its data. It keeps the data while a revocation fails.",
        examples: &[("Delete a namespace:", "strongroom namespace delete team")],
        flags: &[&[Flag::boolean(
            "force",
            "Finish an earlier deletion whose revocations keep failing. Those secrets stay valid in \
             other systems.",
        )]],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: delete,
    },
    Command {
        name: "namespace list",
        summary: "List the child namespaces",
        usage: "[options]",
        about: "Lists the current namespace's children.",
        examples: &[("List them with their IDs:", "strongroom namespace list -detailed")],
        flags: &[],
        globals: Globals::Listing,
        arguments: Arguments::Exactly(0),
        run: |args| list(args, &ApiRequest::list(NAMESPACES)),
    },
    Command {
        name: "namespace lock",
        summary: "Lock the API for a namespace",
        usage: "[options] [PATH]",
        about: "Locks the current namespace, or one below it, with all its descendants. Prints the \
                key that unlocks it. Leases still expire while a namespace is locked.",
        examples: &[("Lock a namespace:", "strongroom namespace lock team")],
        flags: &[],
        globals: Globals::Field,
        arguments: Arguments::Between(0, 1),
        run: lock,
    },
    Command {
        name: "namespace lookup",
        summary: "Show a namespace",
        usage: "[options] NAME",
        about: "Prints the ID, path and custom metadata of a child of the current namespace.",
        examples: &[("Show a namespace:", "strongroom namespace lookup team")],
        flags: &[],
        globals: Globals::Field,
        arguments: Arguments::Exactly(1),
        run: lookup,
    },
    Command {
        name: "namespace patch",
        summary: "Update a namespace's custom metadata",
        usage: "[options] NAME",
        about: "Sets and removes the given custom metadata keys. The others remain unchanged.",
        examples: &[("Set a key:", "strongroom namespace patch -custom-metadata=owner=me team")],
        flags: &[METADATA, REMOVE],
        globals: Globals::Field,
        arguments: Arguments::Exactly(1),
        run: |args| change(args, Method::PATCH, "Error patching namespace"),
    },
    Command {
        name: "namespace scan",
        summary: "List namespaces recursively",
        usage: "[options]",
        about: "Prints the paths of all descendants of the current namespace.",
        examples: &[("List all namespaces:", "strongroom namespace scan")],
        flags: &[],
        globals: Globals::Listing,
        arguments: Arguments::Exactly(0),
        run: |args| list(args, &ApiRequest::scan(NAMESPACES)),
    },
    Command {
        name: "namespace unlock",
        summary: "Unlock a namespace",
        usage: "[options] [PATH]",
        about: "Unlocks the current namespace, or one below it, with the key in -unlock-key. A \
                sudo token from an ancestor namespace needs no key.",
        examples: &[("Unlock a namespace:", "strongroom namespace unlock -unlock-key=KEY team")],
        flags: &[],
        globals: Globals::Format,
        arguments: Arguments::Between(0, 1),
        run: unlock,
    },
];

/// Returns the API path that consists of `sys/namespaces/`, `action` and the argument.
fn path(args: &Args, action: &str) -> String {
    format!("{NAMESPACES}/{action}{}", args.path(0)).trim_end_matches('/').to_owned()
}

fn change(args: &Args, method: Method, context: &str) -> Outcome {
    let set = args.flags.pairs("custom-metadata").into_iter().map(|(key, it)| (key, it.into()));
    let removed = args.flags.each("remove-custom-metadata").into_iter().map(|it| (it, Value::Null));
    let pairs: Map<_, _> = set.chain(removed).map(|(key, it)| (key.to_owned(), it)).collect();
    let request = ApiRequest::new(method, path(args, "")).body(json!({ "custom_metadata": pairs }));
    show::reply(args, &Session::open(args)?.request(context, &request)?)
}

fn lookup(args: &Args) -> Outcome {
    let request = ApiRequest::get(path(args, ""));
    match Session::open(args)?.find("Error looking up namespace", &request)? {
        Some(reply) => show::reply(args, &reply),
        None => Err(Failure::remote("Namespace not found")),
    }
}

fn list(args: &Args, request: &ApiRequest) -> Outcome {
    let reply = Session::open(args)?.find("Error listing namespaces", request)?;
    if reply.is_none() && args.format == Format::Table {
        return Err(Failure::remote("No namespaces found"));
    }

    let found = reply.as_ref().and_then(Secret::of);
    if args.detailed()
        && args.format != Format::Table
        && let Some(secret) = &found
        && let Some(details) = secret.data().get("key_info")
    {
        // Vault prints each namespace at the top level.
        show::document(args.format, &Document::Leaf(details.clone()));
        return Ok(());
    }

    show::listing(args, NAMESPACES, found.as_ref())
}

fn delete(args: &Args) -> Outcome {
    let action = if args.flags.is("force") { "/force" } else { "" };
    let request = ApiRequest::delete(path(args, "") + action);
    let reply = Session::open(args)?.request("Error deleting namespace", &request)?;
    if reply.data().is_some_and(Value::is_object) {
        out::line(&format!("Success! Namespace deleted at: {}/", args.path(0)));
    } else {
        out::warning("Requested namespace does not exist");
    }
    Ok(())
}

fn lock(args: &Args) -> Outcome {
    if !args.arguments.is_empty() && args.path(0).is_empty() {
        return Err(Failure::local("The path is empty. To lock the current namespace, omit it."));
    }

    stdout::check(args, Content::OnlyCopy)?;
    let request = ApiRequest::put(path(args, "api-lock/lock/"), json!({}));
    show::reply(args, &Session::open(args)?.request("Error locking namespace", &request)?)
}

fn unlock(args: &Args) -> Outcome {
    let body = json!({ "unlock_key": args.flags.text("unlock-key").unwrap_or_default() });
    let request = ApiRequest::put(path(args, "api-lock/unlock/"), body);
    Session::open(args)?.request("Error unlocking namespace", &request)?;
    out::line("Success! Namespace unlocked.");
    Ok(())
}
