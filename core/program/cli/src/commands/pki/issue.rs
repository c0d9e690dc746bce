//! `pki issue` and `pki reissue`: create an intermediate CA, have it signed, and import it.

use client::{ApiRequest, Reply};
use serde_json::{Map, Value, json};
use terminal::{Args, Arguments, Command, Failure, Flag, Globals, Outcome, pairs, show};

use super::{Issuer, template, text, texts, with_exit_code_1};
use crate::session::Session;

/// Parameters that only `intermediate/generate` takes. Both endpoints get those in neither list, so
/// the first request rejects an unknown parameter before it creates a key.
const FOR_KEY: &[&str] = &[
    "add_basic_constraints",
    "key_bits",
    "key_name",
    "key_ref",
    "key_type",
    "managed_key_id",
    "managed_key_name",
    "private_key_format",
];

/// Parameters that have an effect only in `sign-intermediate`.
const FOR_CERTIFICATE: &[&str] = &[
    "enforce_leaf_not_after_behavior",
    "excluded_dns_domains",
    "excluded_email_addresses",
    "excluded_ip_ranges",
    "excluded_uri_domains",
    "ext_key_usage",
    "ext_key_usage_oids",
    "issuer_name",
    "max_path_length",
    "not_after",
    "not_before",
    "not_before_duration",
    "permitted_dns_domains",
    "permitted_email_addresses",
    "permitted_ip_ranges",
    "permitted_uri_domains",
    "skid",
    "ttl",
    "use_csr_values",
    "use_pss",
];

const FLAGS: &[Flag] = &[
    Flag::text("issuer_name", "The name of the new issuer."),
    Flag::text(
        "type",
        "internal generates a key, and existing uses the key in key_ref. The default is internal.",
    ),
];

pub(super) const ISSUE: Command = Command {
    name: "pki issue",
    summary: "Create an intermediate CA",
    usage: "[options] PARENT CHILD_MOUNT K=V...",
    about: "Creates a key and a CSR in CHILD_MOUNT, signs it with the PARENT issuer, and imports \
            the certificate with its chain. The key-value pairs are passed to \
            intermediate/generate and sign-intermediate.",
    examples: &[(
        "Create an issuing CA:",
        "strongroom pki issue -issuer_name=2027 pki-root/issuer/default pki common_name=Issuing \
         ttl=8760h",
    )],
    flags: &[FLAGS],
    globals: Globals::Field,
    arguments: Arguments::AtLeast(3),
    run: |args| with_exit_code_1(issue(args)),
};

pub(super) const REISSUE: Command = Command {
    name: "pki reissue",
    summary: "Create an intermediate CA based on an existing one",
    usage: "[options] PARENT TEMPLATE CHILD_MOUNT [K=V...]",
    about: "Works like \"pki issue\", and takes the defaults from the TEMPLATE issuer: its \
            subject, SANs, TTL, key type, key usages, path length and name constraints. With \
            -type=existing, the new issuer reuses the template's key.",
    examples: &[(
        "Create the successor of an issuing CA:",
        "strongroom pki reissue -issuer_name=2028 pki-root/issuer/default pki/issuer/2027 pki",
    )],
    flags: &[FLAGS],
    globals: Globals::Field,
    arguments: Arguments::AtLeast(3),
    run: |args| with_exit_code_1(reissue(args)),
};

fn issue(args: &Args) -> Outcome {
    let parameters = pairs::parse(args.rest(2))?;
    let session = Session::open(args)?.without_wrapping();
    session.refuse_printing("pki issue")?;
    create(args, &session, &args.path(1), parameters)
}

fn reissue(args: &Args) -> Outcome {
    let given = pairs::parse(args.rest(3))?;
    let session = Session::open(args)?.without_wrapping();
    session.refuse_printing("pki reissue")?;

    let template = Issuer::read(&session, &args.path(1))?;
    // The template supplies defaults. Those that conflict with the user's parameters are left out.
    let mut parameters = template::parameters(&template.certificate)?;
    if key_source(args)? == "existing" {
        if !given.contains_key("key_ref") {
            let key = text(&template.data, "key_id");
            if key.is_empty() {
                return Err(Failure::local("The template has no key in its mount; give key_ref"));
            }
            parameters.extend(template::same_key(&template.certificate, key));
        }
    } else if !given.contains_key("key_type") {
        parameters.extend(template::key(&template.certificate)?);
    }

    if given.contains_key("not_after") {
        parameters.remove("ttl");
    }
    if given.contains_key("ext_key_usage") {
        parameters.remove("ext_key_usage_oids");
    }

    parameters.extend(given);
    create(args, &session, &args.path(2), parameters)
}

fn key_source(args: &Args) -> Outcome<&str> {
    match args.flags.non_empty("type").unwrap_or("internal") {
        source @ ("internal" | "existing") => Ok(source),
        _ => Err(Failure::local("-type must be internal or existing")),
    }
}

/// Creates an intermediate CA in `mount`: generates a signing request, has the parent sign it, and
/// imports the certificate.
///
/// The steps are separate requests, so each error says what the earlier steps have left behind.
fn create(args: &Args, session: &Session, mount: &str, mut body: Map<String, Value>) -> Outcome {
    let source = key_source(args)?;
    let parent_path = args.path(0);
    let parent_path = parent_path.strip_suffix("/json").unwrap_or(&parent_path);
    let parent = Issuer::read(session, parent_path)?;
    let name = args.flags.non_empty("issuer_name");
    if let Some(name) = name.filter(|name| is_taken(session, mount, name)) {
        return Err(Failure::Local(format!(
            "{mount} already has an issuer {name:?}; choose another -issuer_name"
        )));
    }

    body.insert("format".to_owned(), "pem".into());
    let path = format!("{mount}/intermediate/generate/{source}");
    let request = ApiRequest::put(path, Value::Object(without(&body, FOR_CERTIFICATE)));
    let generated = data(&session.request("Error creating the signing request", &request)?);

    let mut body = without(&body, FOR_KEY);
    body.insert("csr".to_owned(), text(&generated, "csr").into());
    let id = sign(session, parent_path, body).and_then(|pem| import(session, mount, &pem));
    let id = id.map_err(|failure| match source {
        "internal" => {
            let key = text(&generated, "key_id");
            with_note(&failure, &format!("The new key is unused; delete {mount}/key/{key}."))
        }
        _ => failure,
    })?;
    let id = id.ok_or_else(|| Failure::remote("The server has imported no new issuer"))?;

    let path = format!("{mount}/issuer/{id}");
    let reply = name_and_import_chain(session, mount, &parent, &path, name);
    let note = format!("The new issuer exists at {path}, but may lack its name or its chain.");
    show::reply(args, &reply.map_err(|failure| with_note(&failure, &note))?)
}

/// Names the new issuer, imports the chain of its parent, and reads the result.
fn name_and_import_chain(
    session: &Session,
    mount: &str,
    parent: &Issuer,
    path: &str,
    name: Option<&str>,
) -> Outcome<Reply> {
    if let Some(name) = name {
        rename(session, path, name)?;
    }

    // The parent is imported on its own first, so that it can get its name in this mount too.
    let name = text(&parent.data, "issuer_name");
    if let Some(id) = import(session, mount, text(&parent.data, "certificate"))?
        && !name.is_empty()
        && !is_taken(session, mount, name)
    {
        rename(session, &format!("{mount}/issuer/{id}"), name)?;
    }

    if parent.chain.len() > 1 {
        import(session, mount, &texts(&parent.data, "ca_chain").join("\n"))?;
    }
    session.request("Error reading the new issuer", &ApiRequest::get(path))
}

/// Returns the signed certificate as PEM.
fn sign(session: &Session, parent: &str, body: Map<String, Value>) -> Outcome<String> {
    let request = ApiRequest::put(format!("{parent}/sign-intermediate"), Value::Object(body));
    let reply = session.request("Error signing the new issuer", &request)?;
    Ok(text(&data(&reply), "certificate").to_owned())
}

/// Returns the parameters without those that belong to the other endpoint.
fn without(parameters: &Map<String, Value>, foreign: &[&str]) -> Map<String, Value> {
    let mut own = parameters.clone();
    own.retain(|name, _| !foreign.contains(&name.as_str()));
    own
}

/// Imports certificates, and returns the ID of the first one that is new in the mount.
fn import(session: &Session, mount: &str, pem: &str) -> Outcome<Option<String>> {
    let request =
        ApiRequest::put(format!("{mount}/issuers/import/cert"), json!({"pem_bundle": pem}));
    let imported = data(&session.request("Error importing a certificate", &request)?);
    Ok(texts(&imported, "imported_issuers").first().map(|id| (*id).to_owned()))
}

fn rename(session: &Session, path: &str, name: &str) -> Outcome {
    let request = ApiRequest::patch(path, json!({"issuer_name": name}));
    session.request("Error naming the issuer", &request).map(drop)
}

fn is_taken(session: &Session, mount: &str, name: &str) -> bool {
    Issuer::read(session, &format!("{mount}/issuer/{name}/json")).is_ok()
}

fn data(reply: &Reply) -> Value {
    reply.data().cloned().unwrap_or_default()
}

/// Adds to an error what the earlier steps have left on the server.
fn with_note(failure: &Failure, note: &str) -> Failure {
    Failure::Remote(format!("{}\n\n{note}", failure.text().unwrap_or_default().trim_end()))
}
