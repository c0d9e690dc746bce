//! `operator verify`: lets the server decrypt all its entries, and prints the damaged ones.

use client::ApiRequest;
use serde_json::Value;
use server::VerifyReport;
use terminal::{
    Args, Arguments, Command, Failure, Globals, Outcome, out,
    show::{self, Document, table},
};

use crate::{progress::Progress, session::Session};

/// Exit code for damage. The codes 1 and 2 mean that the check has not finished.
pub(super) const DAMAGED: u8 = 3;

pub(super) const COMMAND: Command = Command {
    name: "operator verify",
    summary: "Find corrupt storage entries",
    usage: "[options]",
    about: "Decrypts every storage entry on the server, and reports each corrupt one by namespace, \
            mount and path. The server keeps serving requests. The token needs sudo on sys/verify. \
            In recovery mode, use the recovery token.\n\n\
            The exit code is 0 if all entries are intact, 3 if one is corrupt, and 1 or 2 if the \
            check has not finished.",
    examples: &[("Check all entries:", "strongroom operator verify")],
    flags: &[],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run,
};

fn run(args: &Args) -> Outcome {
    let session = Session::open(args)?.without_wrapping();
    let progress = Progress::spinner("checking");
    let report = read_report(&session, &[], |text| progress.say(text))?;
    drop(progress);
    conclude(args, &report)
}

/// Lets the server check all its entries, one page for each request. `limits` are further
/// parameters of `sys/verify`, and `say` receives the progress.
pub(super) fn read_report(
    session: &Session,
    limits: &[(&str, String)],
    say: impl Fn(&str),
) -> Outcome<VerifyReport> {
    let mut report = VerifyReport::default();
    loop {
        let mut request = ApiRequest::get("sys/verify").query("after", &report.next);
        for (name, value) in limits {
            request = request.query(*name, value);
        }

        let part = Value::Object(show::data(&session.request("Error verifying", &request)?));
        let unknown =
            |error| Failure::Remote(format!("Error verifying: unknown response: {error}"));
        report.append(serde_json::from_value(part).map_err(unknown)?);

        if report.next.is_empty() {
            return Ok(report);
        }
        say(&format!("checked {} entries", report.entries));
    }
}

/// Prints a complete report. Fails if it has a damaged entry.
pub(super) fn conclude(args: &Args, report: &VerifyReport) -> Outcome {
    warn(report);

    let VerifyReport { entries, damaged, .. } = report;
    let text = match damaged.len() {
        0 => format!("Success! All {entries} entries are intact."),
        count => format!("{}\n\nDamaged entries: {count} of {entries}", damage_table(report)),
    };
    let mut members = show::members(report);
    members.remove("next");
    members.remove("warnings");
    show::output(args, &text, &Document::ordered(&members, &["entries"]));
    if damaged.is_empty() { Ok(()) } else { Err(Failure::Exit(DAMAGED)) }
}

/// Prints the warnings of a report.
pub(super) fn warn(report: &VerifyReport) {
    for warning in &report.warnings {
        out::warning(&format!("WARNING! {warning}"));
    }
}

/// Returns a table with one row for each damaged entry.
pub(super) fn damage_table(report: &VerifyReport) -> String {
    let cell = |text: &str| if text.is_empty() { "-".to_owned() } else { text.to_owned() };
    let rows = report.damaged.iter().map(|it| {
        [&it.namespace, &it.mount, &it.path, &it.key, &it.problem].map(|text| cell(text)).to_vec()
    });
    let header = ["Namespace", "Mount", "Path", "Storage Key", "Problem"];
    table::with_header(&header, rows).trim_end().to_owned()
}
