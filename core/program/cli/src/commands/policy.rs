//! `policy …`: commands for policies.

mod explain;

use std::path::Path;

use client::ApiRequest;
use serde_json::{Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pairs,
    show::{self, Document},
};

use crate::{policy_format, session::Session};

/// Switches of `policy write`. Each sets the parameter of the same name.
const TEMPLATES: &[Flag] = &[
    Flag::boolean(
        "allow-slashes-in-identity-templates",
        "Let the values of templates contain slashes.",
    ),
    Flag::boolean(
        "allow-wildcards-in-identity-templates",
        "Let the values of templates contain the wildcards * and +.",
    ),
];

const EXPIRATION: &[Flag] = &[Flag::text(
    "expiration",
    "The time when the policy expires, such as 2030-12-31T00:00:00Z, or never. By default, an existing \
     policy keeps its expiration, and a new one has none.",
)];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "policy list",
        summary: "List the policies",
        usage: "[options]",
        about: "Prints the names of all policies.",
        examples: &[("List all policies:", "strongroom policy list")],
        flags: &[],
        globals: Globals::Format,
        arguments: Arguments::Exactly(0),
        run: list,
    },
    Command {
        name: "policy read",
        summary: "Print a policy",
        usage: "[options] NAME",
        about: "Prints the text of a policy. The \"root\" policy has no text: it allows \
                everything.",
        examples: &[("Print a policy:", "strongroom policy read default")],
        flags: &[],
        globals: Globals::Format,
        arguments: Arguments::Exactly(1),
        run: read,
    },
    Command {
        name: "policy write",
        summary: "Write a policy",
        usage: "[options] NAME FILE",
        about: "Writes a policy from a file, or from standard input if the file is -. The policy \
                applies immediately, even to existing tokens. A write resets the template settings \
                whose flags it omits, and prints a warning.",
        examples: &[
            ("Write a policy from a file:", "strongroom policy write app app.hcl"),
            (
                "Write a policy from standard input:",
                "echo 'path \"secret/data/app\" { capabilities = [\"read\"] }' | strongroom policy \
                 write app -",
            ),
        ],
        flags: &[EXPIRATION, TEMPLATES],
        globals: Globals::Http,
        arguments: Arguments::Exactly(2),
        run: write,
    },
    Command {
        name: "policy delete",
        summary: "Delete a policy",
        usage: "[options] NAME",
        about: "Deletes a policy. Tokens with this policy immediately lose the access that it \
                allowed.",
        examples: &[("Delete a policy:", "strongroom policy delete app")],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: delete,
    },
    explain::EXPLAIN,
    Command {
        name: "policy fmt",
        summary: "Format a policy file",
        usage: "[options] FILE",
        about: "Formats a policy file: two spaces per indentation level, and one around each \
                equals sign. Comments are preserved. Fails if the server would reject the policy. \
                This command sends no request.",
        examples: &[("Format a file:", "strongroom policy fmt app.hcl")],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: format,
    },
];

fn list(args: &Args) -> Outcome {
    let reply = Session::open(args)?
        .request("Error listing policies", &ApiRequest::list("sys/policies/acl"))?;
    let keys = reply.data().and_then(|data| data.get("keys")).cloned().unwrap_or_default();
    let names: Vec<&str> =
        keys.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    show::output(args, &names.join("\n"), &Document::Leaf(json!(names)));
    Ok(())
}

/// Returns the name of the policy without the spaces around it. No token could have a policy with
/// such spaces.
fn given_name(args: &Args) -> &str {
    args.argument(0).trim()
}

fn read(args: &Args) -> Outcome {
    let name = given_name(args).to_lowercase();
    let request = ApiRequest::get(format!("sys/policies/acl/{name}"));
    let reply =
        Session::open(args)?.find(&format!("Error reading policy named {name}"), &request)?;
    let rules = reply.as_ref().and_then(|reply| reply.data()?.get("policy")?.as_str());
    // The policy "root" exists, but has no text.
    let Some(rules) = rules.filter(|rules| !rules.is_empty()) else {
        return Err(Failure::Remote(format!("No policy named: {name}")));
    };
    show::output(args, rules.trim(), &Document::Leaf(json!({ "policy": rules })));
    Ok(())
}

fn write(args: &Args) -> Outcome {
    let given = given_name(args);
    let name = given.to_lowercase();
    if name != given {
        out::note(&format!("Policy name was converted from {given:?} to {name:?}"));
    }
    let rules = match args.argument(1) {
        "-" => pairs::read_stdin(),
        path => pairs::read_file(path.trim()),
    };
    let rules =
        rules.map_err(|error| Failure::Remote(format!("Error opening policy file: {error}")))?;

    let mut body = vec![("policy".to_owned(), Value::from(rules))];
    if let Some(time) = args.flags.non_empty("expiration") {
        let time = if time == "never" { "" } else { time };
        body.push(("expiration".to_owned(), time.into()));
    }
    for flag in TEMPLATES {
        let given = args.flags.boolean(flag.name);
        body.extend(given.map(|is_on| (flag.name.replace('-', "_"), is_on.into())));
    }

    let request = ApiRequest::put(format!("sys/policies/acl/{name}"), Value::from_iter(body));
    Session::open(args)?.request("Error uploading policy", &request)?;
    out::line(&format!("Success! Uploaded policy: {name}"));
    Ok(())
}

fn delete(args: &Args) -> Outcome {
    let name = given_name(args).to_lowercase();
    let request = ApiRequest::delete(format!("sys/policies/acl/{name}"));
    Session::open(args)?.request(&format!("Error deleting {name}"), &request)?;
    out::line(&format!("Success! Deleted policy: {name}"));
    Ok(())
}

fn format(args: &Args) -> Outcome {
    let path = &super::ssh::with_home(args.argument(0).trim());
    let text = pairs::read_file(path)
        .map_err(|error| Failure::Local(format!("Error reading source file: {error}")))?;
    let formatted =
        policy_format::format(&hcl::text::with_line_feeds(&text)).map_err(Failure::Local)?;

    // `edit` reports whether the file has kept its owner and group. An unchanged file has.
    let written = if formatted == text {
        Ok(true)
    } else {
        atomic_file::edit(Path::new(path), formatted.as_bytes())
    };
    let keeps_owner = written.map_err(|error| {
        let cause = pairs::cause(&error);
        Failure::Local(format!("Error writing result: write {path}: {cause}"))
    })?;

    if !keeps_owner {
        out::warning(&format!(
            "WARNING! Cannot keep the owner or group of {path}; restore them with chown as root."
        ));
    }
    out::line(&format!("Success! Formatted policy: {path}"));
    Ok(())
}
