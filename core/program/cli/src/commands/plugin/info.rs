//! `plugin info`: describes the file of a plugin, or a plugin of a running server.

use serde_json::Value;
use terminal::{
    Args, Arguments, Command, Failure, Globals, Outcome, globals, out,
    show::{self, Document, Format, table},
};

use super::{
    catalog,
    running::{self, RUNNING},
};

pub(super) const COMMAND: Command = Command {
    name: "plugin info",
    summary: "Describe a plugin",
    usage: "[options] FILE | NAME | TYPE NAME",
    about: "Reads a plugin file and prints its manifest, its digest, how the server loads it, its \
            exports and its imports. None of the plugin's code runs.\n\n\
            With -running, it asks a server about the plugin with this name: its grants, its \
            instances, its calls and its last error.\n\n\
            With a TYPE (auth, database or secret) and a NAME, it prints an entry of the server's \
            catalog.",
    examples: &[
        ("Describe a file:", "strongroom plugin info ./mystore.so"),
        ("Print its digest, for a script:", "strongroom plugin info -format=json ./mystore.wasm"),
        ("Describe a plugin on the server:", "strongroom plugin info -running mystore"),
    ],
    flags: &[&[RUNNING, catalog::VERSION], globals::FORMAT, globals::FIELD],
    globals: Globals::Http,
    arguments: Arguments::Between(1, 2),
    run: info,
};

/// Order of the fields that `plugin info` prints.
const ORDER: [&str; 25] = [
    "path",
    "bytes",
    "sha256",
    "loader",
    "name",
    "version",
    "kinds",
    "description",
    "license",
    "settings",
    "required_settings",
    "secret_settings",
    "placement",
    "wrap_mode",
    "max_concurrent_calls",
    "retry_rejected_credentials",
    "sdk",
    "abi",
    "world",
    "machine",
    "glibc",
    "exports",
    "imports",
    "needed_grants",
    "libraries",
];

/// Maximum number of elements that the table shows of a list.
const ELEMENTS_SHOWN: usize = 8;

fn info(args: &Args) -> Outcome {
    if args.arguments.len() == 2 {
        return catalog::info(args);
    }
    if args.flags.non_empty("version").is_some() {
        return Err(Failure::local("-version selects an entry of the catalog; give TYPE and NAME"));
    }
    if args.flags.is("running") {
        return running::info(args);
    }

    let info = plugin_tools::inspect(args.argument(0)).map_err(Failure::of)?;
    let members = show::members(&info);
    if let Some(field) = args.field() {
        return show::field(args, &Value::Object(members), field);
    }

    let rows = ORDER.iter().filter_map(|name| Some((name, cell(members.get(*name)?))));
    let table = table::pairs(&rows.collect::<Vec<_>>());
    show::output(args, &table, &Document::ordered(&members, &ORDER));

    if args.format == Format::Table
        && let Some(error) = info.manifest_error
    {
        out::warning(&format!("The manifest cannot be read: {error}"));
    }
    if args.format == Format::Table
        && let Some(error) = info.contract_error
    {
        out::warning(&format!("The file cannot be loaded: {error}"));
    }
    Ok(())
}

fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(list) => list_cell(list),
        other => other.to_string(),
    }
}

/// Formats a list for a cell of a table.
fn list_cell(list: &[Value]) -> String {
    let shown: Vec<&str> = list.iter().filter_map(Value::as_str).take(ELEMENTS_SHOWN).collect();
    match list.len().saturating_sub(ELEMENTS_SHOWN) {
        0 => shown.join(", "),
        more => format!("{}, and {more} more", shown.join(", ")),
    }
}
