//! `pki verify-sign` and `pki list-intermediates`: find out which issuer has signed which.

use client::ApiRequest;
use jiff::Timestamp;
use serde_json::{Map, Value};
use terminal::{
    Args, Arguments, Command, Flag, Globals, Outcome, api_path,
    show::{self, Document, table},
};
use x509::{Purpose, Signed, Validation};

use super::{Issuer, key_info, text, texts, with_exit_code_1};
use crate::session::Session;

pub(super) const VERIFY: Command = Command {
    name: "pki verify-sign",
    summary: "Check whether one issuer has signed another",
    usage: "[options] PARENT CHILD",
    about: "Compares two issuers, and prints five results. The exit code is 0 even if they are \
            false.\n\nsubject_match: the child names the parent's subject as its issuer. \
            key_id_match: the child names the parent's key ID. signature_match: the parent's key has \
            signed the child. path_match: the child's ca_chain contains the parent. trust_match: a \
            client that trusts the parent accepts the child with this chain.",
    examples: &[(
        "Has the root signed the issuing CA?",
        "strongroom pki verify-sign pki-root/issuer/default pki/issuer/default",
    )],
    flags: &[],
    globals: Globals::Format,
    arguments: Arguments::Exactly(2),
    run: |args| with_exit_code_1(verify(args)),
};

pub(super) const LIST: Command = Command {
    name: "pki list-intermediates",
    summary: "List issuers, and whether a parent has signed them",
    usage: "[options] PARENT [CHILD...]",
    about: "Compares issuers with a parent, as \"pki verify-sign\" does. A CHILD is an issuer or a \
            mount; the default is all pki mounts. An issuer matches if it meets all conditions that \
            the flags turn on.",
    examples: &[(
        "Which issuers has the root signed?",
        "strongroom pki list-intermediates -use_names pki-root/issuer/default",
    )],
    flags: &[&[
        Flag::boolean("subject_match", "Require subject_match. The default is true."),
        Flag::boolean("key_id_match", "Require key_id_match. The default is true."),
        Flag::boolean("direct_sign", "Require signature_match. The default is true."),
        Flag::boolean("indirect_sign", "Require trust_match. The default is true."),
        Flag::boolean("path_match", "Require path_match. The default is false."),
        Flag::boolean("use_names", "Print the names of issuers instead of IDs."),
    ]],
    globals: Globals::Format,
    arguments: Arguments::AtLeast(1),
    run: |args| with_exit_code_1(list(args)),
};

/// One result of a comparison of two issuers.
struct Match {
    name: &'static str,
    /// The flag of `list-intermediates` that demands this result.
    flag: &'static str,
    holds: bool,
}

/// Returns the five results that the help text of `pki verify-sign` explains.
fn compare(parent: &Issuer, child: &Issuer) -> [Match; 5] {
    let own = &child.certificate;
    let parent = &parent.certificate;
    let validation = Validation {
        trusted: std::slice::from_ref(parent),
        intermediates: &child.chain,
        purpose: Purpose::Server,
        implied_name: None,
        now: Timestamp::now().as_second(),
    };
    let has_key_id = parent.subject_key_id().is_some_and(|id| own.authority_key_id() == Some(id));
    let is_signed = Signed::parse(&own.der).is_some_and(|it| it.is_by(&parent.public_key));
    let is_in_chain = child.chain.iter().any(|it| it.der == parent.der);

    [
        Match { name: "subject_match", flag: "subject_match", holds: own.issuer == parent.subject },
        Match { name: "key_id_match", flag: "key_id_match", holds: has_key_id },
        Match {
            name: "signature_match",
            flag: "direct_sign",
            holds: is_signed && parent.can_be_root(),
        },
        Match { name: "path_match", flag: "path_match", holds: is_in_chain },
        Match { name: "trust_match", flag: "indirect_sign", holds: validation.path(own).is_ok() },
    ]
}

fn verify(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    let parent = args.path(0);
    let child = args.path(1);
    session.print_all(&[ApiRequest::get(&parent), ApiRequest::get(&child)])?;

    let results = compare(&Issuer::read(&session, &parent)?, &Issuer::read(&session, &child)?);
    let results = results.map(|it| (it.name.to_owned(), Value::Bool(it.holds)));
    let heading = format!("issuer:{parent}\nissued:{child}\n\n");
    print(args, &heading, ["field", "value"], results.into_iter().collect());
    Ok(())
}

fn list(args: &Args) -> Outcome {
    let session = Session::open(args)?.without_wrapping();
    session.refuse_printing("pki list-intermediates")?;
    let parent = Issuer::read(&session, &args.path(0))?;
    let children = match args.rest(1) {
        [] => mounts(&session)?,
        given => given.to_vec(),
    };

    let mut results = Map::new();
    for child in children.iter().map(|it| api_path::trim(it)) {
        let paths = if child.contains("/issuer/") {
            vec![child.to_owned()]
        } else {
            issuers(&session, child, args.flags.is("use_names"))?
        };
        for path in paths {
            // All results except `path_match` are demanded by default.
            let is_demanded = |flag| args.flags.boolean(flag).unwrap_or(flag != "path_match");
            let found = compare(&parent, &Issuer::read(&session, &path)?);
            let matches = found.iter().all(|it| it.holds || !is_demanded(it.flag));
            results.insert(path, Value::Bool(matches));
        }
    }

    print(args, "", ["intermediate", "match?"], results);
    Ok(())
}

/// Returns the paths of all mounts of the engine.
fn mounts(session: &Session) -> Outcome<Vec<String>> {
    let reply = session.request("Error listing the mounts", &ApiRequest::get("sys/mounts"))?;
    let all = show::data(&reply).into_iter();
    Ok(all.filter(|(_, mount)| text(mount, "type") == "pki").map(|(path, _)| path).collect())
}

/// Returns the paths of the issuers of a mount.
fn issuers(session: &Session, mount: &str, use_names: bool) -> Outcome<Vec<String>> {
    let request = ApiRequest::list(format!("{mount}/issuers"));
    let context = format!("Error listing the issuers of {mount}");
    let reply = session.find(&context, &request)?;
    let list = reply.and_then(|it| it.data().cloned()).unwrap_or_default();
    let path = |id| match key_info(&list, id, "issuer_name") {
        name if use_names && !name.is_empty() => format!("{mount}/issuer/{name}"),
        _ => format!("{mount}/issuer/{id}"),
    };
    Ok(texts(&list, "keys").into_iter().map(path).collect())
}

fn print(args: &Args, heading: &str, header: [&str; 2], results: Map<String, Value>) {
    let rows = results.iter().map(|(name, value)| vec![name.clone(), value.to_string()]);
    let table = format!("{heading}{}", table::with_header(&header, rows));
    show::output(args, &table, &Document::Leaf(Value::Object(results)));
}
