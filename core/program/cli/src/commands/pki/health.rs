//! `pki health-check`: runs checks on a mount, prints their findings, and sets the exit code.
//!
//! The names of checks, settings and statuses are those of Vault, because monitoring relies on them.

mod issuers;
mod mount;
mod roles;
mod settings;
mod upkeep;

use serde_json::Value;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out,
    show::{self, Document, table, text::printable},
};

use self::{
    mount::{Checked, Finding, Mount, Status},
    settings::Settings,
};
use super::with_exit_code_1;
use crate::session::Session;

pub(super) const COMMAND: Command = Command {
    name: "pki health-check",
    summary: "Check a PKI mount for expiry and risky settings",
    usage: "[options] MOUNT",
    about: "Checks the expiry of issuers and CRLs, the roles, tidying, ACME and the settings of a \
            mount. It changes nothing.\n\nThe exit code is that of the worst finding: 0 ok, 2 \
            informational, 3 warning, 4 critical, 5 the server lacks an endpoint, 6 the token lacks \
            a permission. It is 1 if the checks cannot run.",
    examples: &[
        ("Check a mount:", "strongroom pki health-check pki"),
        ("Write a file with the default settings:", "strongroom pki health-check -list > pki.json"),
    ],
    flags: &[&[
        Flag::text("health-config", "A JSON file with settings for the checks."),
        Flag::boolean(
            "default-disabled",
            "Run only the checks for which the -health-config file sets enabled to true.",
        ),
        Flag::boolean("list", "Print the checks with their settings, and run none."),
        Flag::text(
            "return-indicator",
            "The lowest severity that sets the exit code: informational (the default), warning, \
             critical or permission.",
        ),
    ]],
    globals: Globals::Format,
    arguments: Arguments::Between(0, 1),
    run: |args| with_exit_code_1(run(args)),
};

/// A health check. It adds its findings to the mount, and `Mount::findings_of` then takes them.
type Check = fn(&Mount<'_>, &Settings) -> Checked;

const CHECKS: [(&str, Check); 14] = [
    ("ca_validity_period", issuers::expiry),
    ("crl_validity_period", issuers::crl_expiry),
    ("hardware_backed_root", issuers::hardware),
    ("root_issued_leaves", issuers::leaves),
    ("role_allows_localhost", roles::localhost),
    ("role_allows_glob_wildcards", roles::wildcards),
    ("role_no_store_false", roles::storage),
    ("audit_visibility", upkeep::audit),
    ("allow_if_modified_since", upkeep::cache_headers),
    ("enable_auto_tidy", upkeep::auto_tidy),
    ("tidy_last_run", upkeep::last_tidy),
    ("too_many_certs", upkeep::count),
    ("enable_acme_issuance", upkeep::acme),
    ("allow_acme_headers", upkeep::acme_headers),
];

fn run(args: &Args) -> Outcome {
    let threshold = threshold(args)?;
    let all = settings::load(args, &CHECKS.map(|(name, _)| name))?;
    if args.flags.is("list") {
        let all = all.into_iter().map(|(name, it)| (name, Document::Leaf(Value::Object(it.0))));
        show::document(args.format, &Document::Members(all.collect()));
        return Ok(());
    }

    let path = args.path(0);
    if path.is_empty() {
        return Err(Failure::local("Not enough arguments (expected the path of a mount)"));
    }

    let session = Session::open(args)?.without_wrapping();
    session.refuse_printing("pki health-check")?;
    let mount = Mount::new(&session, &path);
    let mut results = Vec::new();
    for (name, check) in CHECKS {
        if let Some(settings) = all.get(name).filter(|it| it.is_enabled()) {
            results.push((name, mount.findings_of(check(&mount, settings))?));
        }
    }

    if results.is_empty() {
        out::warning("WARNING! No check is enabled. Set enabled to true in -health-config.");
    }
    print(args, &results);
    match results.iter().flat_map(|(_, findings)| findings).map(|it| it.status).max() {
        Some(worst) if worst >= threshold => Err(Failure::Exit(worst as u8)),
        _ => Ok(()),
    }
}

/// Returns the mildest status that sets the exit code.
fn threshold(args: &Args) -> Outcome<Status> {
    match args.flags.non_empty("return-indicator").unwrap_or("default") {
        "default" | "informational" => Ok(Status::Informational),
        "warning" => Ok(Status::Warning),
        "critical" => Ok(Status::Critical),
        "permission" => Ok(Status::InvalidVersion),
        _ => Err(Failure::local(
            "-return-indicator must be default, informational, warning, critical or permission",
        )),
    }
}

fn print(args: &Args, results: &[(&str, Vec<Finding>)]) {
    let mut tables = Vec::new();
    let mut members = Vec::new();
    for (name, findings) in results {
        let row =
            |it: &Finding| [it.status.name(), &it.endpoint, &it.message].map(printable).into();
        let table =
            table::with_header(&["status", "endpoint", "message"], findings.iter().map(row));
        tables.push(format!("{name}\n{}\n{table}\n", "-".repeat(name.len())));
        members.push(((*name).to_owned(), Document::List(findings.iter().map(document).collect())));
    }
    show::output(args, &tables.join("\n"), &Document::Members(members));
}

fn document(finding: &Finding) -> Document {
    let members: [(&str, Value); 4] = [
        ("status_code", (finding.status as u8).into()),
        ("status", finding.status.name().into()),
        ("endpoint", finding.endpoint.as_str().into()),
        ("message", finding.message.as_str().into()),
    ];
    Document::Members(members.map(|(name, it)| (name.to_owned(), Document::Leaf(it))).into())
}
