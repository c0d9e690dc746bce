//! `list` and `scan`: commands that print the names below any path of the API.

use client::ApiRequest;
use terminal::{
    Args, Arguments, Command, Globals, Outcome,
    show::{self, Secret},
};

use crate::{commands::lacking, session::Session};

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "list",
        summary: "List the keys at a path",
        usage: "[options] PATH",
        about: "Prints the keys directly under a path. A key that ends with a slash is a folder. \
                Key names are not secret, so do not put sensitive data in them.",
        examples: &[
            ("List a path:", "strongroom list cubbyhole"),
            ("List it with all columns:", "strongroom list -detailed auth/token/roles"),
        ],
        flags: &[lacking::SNAPSHOT_ID],
        globals: Globals::Listing,
        arguments: Arguments::Exactly(1),
        run: list,
    },
    Command {
        name: "scan",
        summary: "List the keys under a path recursively",
        usage: "[options] PATH",
        about: "Prints all keys under a path, including those in folders. Few paths support this.",
        examples: &[("List all secrets in a mount:", "strongroom scan secret/metadata")],
        flags: &[],
        globals: Globals::Listing,
        arguments: Arguments::Exactly(1),
        run: |args| print(args, &Session::open(args)?, &args.path(0), Depth::Descendants),
    },
];

fn list(args: &Args) -> Outcome {
    lacking::refuse(args, lacking::SNAPSHOT_ID)?;
    print(args, &Session::open(args)?, &args.path(0), Depth::Children)
}

/// How far a listing reaches.
#[derive(Clone, Copy)]
pub(super) enum Depth {
    Children,
    Descendants,
}

/// Prints the names below an API path.
pub(super) fn print(args: &Args, session: &Session, path: &str, depth: Depth) -> Outcome {
    let reply = match depth {
        Depth::Children => {
            session.find(&format!("Error listing {path}"), &ApiRequest::list(path))?
        }
        Depth::Descendants => {
            session.find(&format!("Error scanning {path}"), &ApiRequest::scan(path))?
        }
    };
    show::listing(args, path, reply.as_ref().and_then(Secret::of).as_ref())
}
