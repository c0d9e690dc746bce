//! `monitor` and `version-history`: follow the log of a server, and list its versions.

use std::{
    fs::File,
    io,
    os::fd::AsFd,
    time::{Duration, Instant},
};

use client::{ApiRequest, Transfer};
use serde_json::{Map, Value};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Format, Globals, Outcome, out,
    show::{self, table},
    stdout::{self, Content},
};

use crate::session::Session;

/// Minimum age at which a broken stream is opened again. The client ends each transfer after a day,
/// and an earlier break is a real error.
const RECONNECT_AFTER: Duration = Duration::from_hours(23);

pub(super) const LOG_FORMAT: Flag =
    Flag::text("log-format", "Log format: standard (default) or json.");

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "monitor",
        summary: "Stream a server's log",
        usage: "[options]",
        about: "Streams the active node's log until you press Ctrl-C or the node is sealed or \
                stopped. The level may be more detailed than that of the server's own log.",
        examples: &[("Stream a more detailed log:", "strongroom monitor -log-level=debug")],
        flags: &[&[
            Flag::text("log-level", "Log level: trace, debug, info (default), warn or error."),
            LOG_FORMAT,
        ]],
        globals: Globals::Http,
        arguments: Arguments::Exactly(0),
        run: monitor,
    },
    Command {
        name: "version-history",
        summary: "List the versions that the server has run",
        usage: "[options]",
        about: "Lists each version of the server with the time at which it first became active.",
        examples: &[("List the versions:", "strongroom version-history")],
        flags: &[],
        globals: Globals::Format,
        arguments: Arguments::Exactly(0),
        run: version_history,
    },
];

/// Returns the request for the log at this level, in the format of the flag `-log-format`.
pub(super) fn log_request(args: &Args, level: &str) -> ApiRequest {
    let format = args.flags.non_empty("log-format").unwrap_or("standard");
    ApiRequest::get("sys/monitor").query("log_level", level).query("log_format", format)
}

fn monitor(args: &Args) -> Outcome {
    let request = log_request(args, args.flags.non_empty("log-level").unwrap_or("info"));
    let session = Session::open(args)?.without_wrapping();
    let output = io::stdout().as_fd().try_clone_to_owned().map(File::from);
    let output = output.map_err(|error| Failure::Local(format!("cannot print: {error}")))?;

    loop {
        let start = Instant::now();
        match session.transfer("Error following the log", &request, Transfer::Download(&output)) {
            Ok(_) => {
                return Err(Failure::remote(
                    "The server has ended the log: it was sealed or stopped, or too many clients follow it",
                ));
            }
            // The reader of the output has ended, as `head` does.
            Err(_) if stdout::is_closed() => return Ok(()),
            Err(failure) => {
                // If standard output is the cause, report that instead of the failed request.
                stdout::check(args, Content::Repeatable)?;
                if start.elapsed() < RECONNECT_AFTER {
                    return Err(failure);
                }
            }
        }
    }
}

fn version_history(args: &Args) -> Outcome {
    let request = ApiRequest::list("sys/version-history");
    let reply = Session::open(args)?.request("Error reading version history", &request)?;
    let data = show::data(&reply);
    let keys = data.get("keys").and_then(Value::as_array);
    let versions = match keys {
        Some(versions) if args.format == Format::Table => versions,
        _ => return show::reply(args, &reply),
    };

    let rows = versions.iter().filter_map(Value::as_str).map(|version| version_row(&data, version));
    out::line(&table::with_header(&["Version", "Installation Time", "Build Date"], rows));
    Ok(())
}

fn version_row(history: &Map<String, Value>, version: &str) -> Vec<String> {
    let field = |name: &str| history.get("key_info")?.get(version)?.get(name)?.as_str();
    let cells = [Some(version), field("timestamp_installed"), field("build_date")];
    cells.map(|cell| cell.filter(|it| !it.is_empty()).unwrap_or("n/a").to_owned()).to_vec()
}
