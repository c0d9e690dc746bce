//! `plugin test`: runs the conformance suite on a provider.

use std::{fs, time::Duration};

use plugin_tools::{ProgressLines, TestOptions};
use serde_json::json;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, durations, globals, out,
    show::{self, Document, Format, table},
};

use crate::progress::Progress;

const FLAGS: &[Flag] = &[
    super::CONFIG,
    Flag::text(
        "class",
        "The length of the run: quick, full or soak. A quick run cannot give the verdict \"yes\". \
         The default is full. It is quick with -volatile, on storage that has data, and with -only \
         unless -seed is set.",
    ),
    Flag::text("seed", "The seed of an earlier run, to repeat it."),
    Flag::boolean("list", "List the cases instead of running them. FILE is then optional."),
    Flag::list("only", "The cases (S01) or groups (S) to run."),
    Flag::pairs(
        "except",
        "A case or group that may fail, and the reason for the report: L07=\"a slow disk\". May be \
         repeated.",
    ),
    Flag::text("report", "Write the report as JSON to this file."),
    Flag::text("junit", "Write the report as JUnit XML to this file."),
    Flag::boolean(
        "volatile",
        "The provider keeps its data in memory: skip the cases that reopen it. Use such a provider \
         only for tests.",
    ),
    Flag::duration(
        "ttl",
        "The time after which an HA lock expires in the tests. The default is 2s.",
    ),
    Flag::text(
        "address-setting",
        "The setting with the address of the service: host:port, or a URL. With this flag, the suite \
         tests network faults through a proxy, to which a component may then connect as well. For \
         https, the certificate must be valid for localhost or 127.0.0.1.",
    ),
    Flag::text("password-setting", "The setting with the password for the service."),
    Flag::number("max-connections", "The maximum number of connections that the provider opens."),
    Flag::text(
        "stop-command",
        "A shell command that stops the provider's service gracefully, and waits for it to exit.",
    ),
    Flag::text(
        "kill-command",
        "A shell command that kills the provider's service. With it, the suite tests that data and \
         locks survive a crash. Use a service that nobody else needs.",
    ),
    Flag::text(
        "start-command",
        "A shell command that starts the service again, with its data, and then exits.",
    ),
    Flag::text(
        "rotate-command",
        "A shell command that rotates a seal's key, and waits until the new version is in use. \
         With it, the suite tests that older blobs still decrypt. Use \"none\" if the service \
         cannot rotate keys.",
    ),
    Flag::text(
        "disable-command",
        "A shell command that disables a seal's key, and waits until the service rejects it. With \
         it, the suite tests that the seal reports a disabled key. Use a key that nobody else \
         needs.",
    ),
    Flag::text(
        "enable-command",
        "A shell command that enables the key again, and waits until the service accepts it.",
    ),
    Flag::text(
        "blobs",
        "A directory with blobs from earlier versions of a seal, which this version must decrypt \
         with the same key. A passing run with K06 adds the blobs of this version.",
    ),
    Flag::boolean(
        "no-service",
        "The provider uses no service, for example because its data is in a directory. The verdict \
         then does not require service fault tests.",
    ),
    Flag::boolean(
        "cluster",
        "Also run three nodes with the stanzas of -config, inject faults, and check that their \
         clients see a consistent state. A shared storage backend must be empty, and is emptied \
         afterward. No server may use its HA lock. A clustered backend gets temporary directories, \
         and is also tested for membership changes and snapshots. A seal gets temporary Raft storage.",
    ),
];

pub(super) const COMMAND: Command = Command {
    name: "plugin test",
    summary: "Run the conformance suite on a plugin",
    usage: "[options] FILE",
    about: "Runs the conformance suite on a plugin file, or on a bundled provider by its name. The \
            suite tests everything that the provider claims to support, and that it returns \
            \"unsupported\" for the rest.\n\n\
            The exit code is 0 if the provider conforms, 2 if it does not, and 1 if it could not \
            be tested. The report lists what was not tested, and ends with its verdict: the uses \
            that the provider qualifies for. If the run cannot decide a use, the report gives \
            the command that can.\n\n\
            The suite writes only under conformance/, unless the storage is empty: then a full run \
            also starts a real server on it. The suite removes its keys, unless it is interrupted.\n\n\
            Progress and the plugin's log appear on standard error.",
    examples: &[
        ("Test a plugin:", "strongroom plugin test -config=test.hcl ./mystore.so"),
        ("Test it quickly:", "strongroom plugin test -config=test.hcl -class=quick ./mystore.so"),
        (
            "Repeat a failed case:",
            "strongroom plugin test -class=full -seed=42 -only=C03 ./mystore.so",
        ),
        (
            "Test with service crashes and three nodes:",
            "strongroom plugin test -config=test.hcl -address-setting=address -cluster \
             -kill-command=./kill.sh -start-command=./start.sh ./mystore.wasm",
        ),
        ("List the cases:", "strongroom plugin test -list"),
        ("Write reports:", "strongroom plugin test -junit=out.xml -report=out.json ./mystore.wasm"),
    ],
    flags: &[FLAGS, globals::FORMAT],
    globals: Globals::None,
    arguments: Arguments::Between(0, 1),
    run: test,
};

fn test(args: &Args) -> Outcome {
    let options = options(args)?;
    if args.flags.is("list") {
        return list(args, &options);
    }
    if args.argument(0).is_empty() {
        return Err(Failure::Local(
            "Not enough arguments: give a plugin file or the name of a bundled provider".into(),
        ));
    }

    let progress = Progress::spinner("Running the conformance suite");
    let progress = ProgressLines::new(move |line| progress.report(line));
    let report = plugin_tools::test(&super::target(args), &TestOptions { progress, ..options });
    let report = report.map_err(Failure::of)?;

    write_report(args, "report", || report.json())?;
    write_report(args, "junit", || report.junit())?;

    match args.format {
        Format::Json => out::line(&report.json()),
        _ => out::line(report.to_string().trim_end()),
    }
    match report.failures().count() {
        0 => Ok(()),
        _ => Err(Failure::Exit(2)),
    }
}

/// Writes a form of the report to the file that a flag names, if it names one.
fn write_report(args: &Args, flag: &str, text: impl FnOnce() -> String) -> Outcome {
    let Some(path) = args.flags.text(flag) else { return Ok(()) };
    fs::write(path, text()).map_err(|error| Failure::Local(format!("-{flag}={path}: {error}")))
}

fn list(args: &Args, options: &TestOptions) -> Outcome {
    let target = Some(super::target(args)).filter(|target| !target.name.is_empty());
    let cases = plugin_tools::list_cases(target.as_ref(), options).map_err(Failure::of)?;

    let document = cases.iter().map(|case| json!({"id": case.id, "title": case.title})).collect();
    let rows = cases.iter().map(|case| vec![case.id.to_owned(), case.title.to_owned()]);
    show::output(args, &table::with_header(&["ID", "Title"], rows), &Document::Leaf(document));
    Ok(())
}

fn options(args: &Args) -> Outcome<TestOptions> {
    let text = |name: &str| args.flags.text(name).map(str::to_owned);
    let exceptions = args.flags.pairs("except").into_iter();
    let output_flags = ["report", "junit", "format"].into_iter();

    Ok(TestOptions {
        class: text("class"),
        seed: args.flags.text("seed").map(parse_seed).transpose()?,
        only: args.flags.list("only").into_iter().map(str::to_owned).collect(),
        exceptions: exceptions.map(|(id, reason)| (id.to_owned(), reason.to_owned())).collect(),
        volatile: args.flags.is("volatile"),
        ttl: args.flags.text("ttl").map(parse_ttl).transpose()?,
        address_setting: text("address-setting"),
        password_setting: text("password-setting"),
        connections_max: args.flags.number("max-connections").and_then(|it| it.try_into().ok()),
        stop_command: text("stop-command"),
        kill_command: text("kill-command"),
        start_command: text("start-command"),
        rotate_command: text("rotate-command"),
        disable_command: text("disable-command"),
        enable_command: text("enable-command"),
        blobs: text("blobs").map(Into::into),
        no_service: args.flags.is("no-service"),
        cluster: args.flags.is("cluster"),
        progress: ProgressLines::default(),
        output_flags: output_flags.filter_map(|name| Some((name, text(name)?))).collect(),
    })
}

fn parse_seed(seed: &str) -> Outcome<u64> {
    seed.parse()
        .map_err(|_| Failure::Local(format!("-seed={seed}: the seed must be a whole number")))
}

fn parse_ttl(text: &str) -> Outcome<Duration> {
    match durations::parse(text) {
        Some(seconds @ 1..) => Ok(Duration::from_secs(seconds)),
        _ => Err(Failure::Local(format!("-ttl={text}: give whole seconds, such as 2s"))),
    }
}
