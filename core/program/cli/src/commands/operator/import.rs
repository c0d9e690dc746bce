//! `operator import`: moves the data of Vault or OpenBao into an empty storage.

mod keys_file;
pub(super) mod snapshot_verify;

use std::{
    io::{IsTerminal, stdin},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use crypto::Secret;
use offline::import::{Import, ImportOptions, ImportState, Imported, Unseal, UnsealKeys};
use server::ServerOptions;
use terminal::{Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pasted};

use crate::{
    commands::{copy_choice::CopyChoice, server::log_flags},
    progress::Progress,
    prompt,
};

const FLAGS: &[Flag] = &[
    Flag::text(
        "from",
        "A Vault or OpenBao Raft snapshot, or the file or directory with its configuration.",
    ),
    Flag::list("config", "The new server's configuration file or directory. May be repeated."),
    Flag::boolean(
        "dry-run",
        "Convert everything and print the report, but write nothing to the destination.",
    ),
    Flag::boolean(
        "test-copy",
        "Import as a test copy. The new server revokes no leases and rotates no passwords in \
         external systems until \"strongroom operator hold release\".",
    ),
    Flag::boolean(
        "as-original",
        "The new server replaces the old ones, which must be stopped. It revokes their leases and \
         rotates their passwords.",
    ),
    Flag::text("skip", "Skip this mount or item, and everything under its path. May be repeated."),
    Flag::text(
        "keys-file",
        "The file with the unseal keys: one per line, or the output of \"vault operator init\". \
         \"-\" is standard input. Without this flag, the command prompts for the keys.",
    ),
    Flag::text(
        "work-dir",
        "The directory for two temporary files with encrypted data. The default is TMPDIR, or else \
         /var/tmp.",
    ),
    Flag::text("log-level", "Log level: trace, debug, info, warn or error.")
        .or_variable("LOG_LEVEL"),
];

pub(super) const COMMAND: Command = Command {
    name: "operator import",
    summary: "Migrate from Vault or OpenBao",
    usage: "[options]",
    about: "Imports Vault or OpenBao data into the empty storage backend of a new server. The \
            unseal keys or the KMS key stay the same, and clients keep their tokens. The source \
            does not change. Stop the old servers first, and run the command as the new server's \
            user.\n\n\
            Unless it is a dry run, the import needs -as-original or -test-copy. In a terminal, the \
            command asks instead.\n\n\
            Anything that cannot be migrated stops the import before its first write, unless -skip \
            names it. After an interruption, run the same command again.",
    examples: &[
        (
            "Preview the import:",
            "strongroom operator import -from=vault.hcl -config=strongroom.hcl -dry-run",
        ),
        (
            "Import a snapshot:",
            "strongroom operator import -from=vault.snap -config=strongroom.hcl -as-original",
        ),
    ],
    flags: &[FLAGS],
    globals: Globals::None,
    arguments: Arguments::Exactly(0),
    run,
};

fn run(args: &Args) -> Outcome {
    let text = |name| args.flags.non_empty(name);
    let from = text("from").ok_or_else(|| {
        Failure::local("Must specify a snapshot or the old server's configuration using -from")
    })?;
    let config = args.flags.list("config");
    if config.iter().all(|path| path.is_empty()) {
        return Err(Failure::local("Must specify the new server's configuration using -config"));
    }

    let server =
        ServerOptions { config: config.iter().map(PathBuf::from).collect(), ..log_flags(args)? };
    let import = Import::load(Path::new(from), &server)?;
    let is_test_copy = is_test_copy(args)?;

    // The spinner must disappear while the user enters keys, so `ask` and `read` remove it. The
    // next call of `show` creates it again.
    let spinner = Mutex::new(None::<Progress>);
    let spinner = || spinner.lock().unwrap_or_else(PoisonError::into_inner);
    let show = |text: &str| spinner().get_or_insert_with(|| Progress::spinner(text)).say(text);
    let ask = |question: &str| {
        spinner().take();
        ask_for_key(question)
    };

    let file = text("keys-file");
    file.map(keys_file::check_exists).transpose()?;
    let read = || {
        spinner().take();
        keys_file::read(file.unwrap_or_default())
    };

    let options = ImportOptions {
        is_dry_run: args.flags.is("dry-run"),
        is_test_copy,
        skips: args.flags.each("skip").into_iter().map(str::to_owned).collect(),
        work_folder: text("work-dir").map(PathBuf::from),
        keys: if file.is_some() { UnsealKeys::Given(&read) } else { UnsealKeys::Asked(&ask) },
    };

    let warnings = import.changed_ttls();
    let imported = import.run(&options, &show);
    spinner().take();
    let imported = imported.map_err(|it| Failure::remote(format!("Error importing: {it}")))?;
    conclude(&imported, &warnings, &next_steps(&imported, &config, is_test_copy))
}

/// Reports whether the import is a drill. Only a dry run, which writes nothing, needs no choice.
fn is_test_copy(args: &Args) -> Outcome<bool> {
    let choice = match CopyChoice::of_flags(args)? {
        Some(choice) => choice,
        None if args.flags.is("dry-run") => return Ok(false),
        None => CopyChoice::ask(Failure::local(
            "The new server would rotate the passwords of the old servers, and drop their database \
             users. Nothing was changed. For a trial beside them, add -test-copy. If they are \
             stopped for good, add -as-original.",
        ))?,
    };
    Ok(choice == CopyChoice::TestCopy)
}

fn ask_for_key(question: &str) -> Result<Secret<String>, String> {
    const REMEDY: &str = "name a file with -keys-file, or standard input with -keys-file=-";
    if !stdin().is_terminal() {
        return Err(format!("run the command in a terminal, or {REMEDY}"));
    }
    let answer = prompt::secret(question, "unseal key", REMEDY).map(Secret::new);
    let answer = answer.map_err(|failure| failure.text().unwrap_or_default().to_owned())?;
    Ok(Secret::new(pasted::key(answer.expose()).to_owned()))
}

/// Prints the report and what to do next.
fn conclude(imported: &Imported, warnings: &[String], steps: &[String]) -> Outcome {
    out::line(&format!("{}\n", imported.report.trim_end()));
    for warning in warnings {
        out::warning(&format!("WARNING! {warning}"));
    }
    if let Some(problem) = &imported.lock_problem {
        out::warning(&format!("WARNING! The new server cannot use its HA lock: {problem}"));
    }

    match imported.state {
        ImportState::Refused => {
            return Err(Failure::remote(
                "Error importing: the report names problems, so nothing was written. Solve them in \
                 the source, or leave their paths behind with -skip=PATH.",
            ));
        }
        ImportState::Checked if imported.lock_problem.is_some() => out::line(
            "The dry run has found no problem in the data, and has written nothing.\nFix \
             ha_storage, and repeat the dry run before you stop the old servers.",
        ),
        ImportState::Checked => out::line(
            "Success! The dry run has found no problem, and has written nothing.\nStop the old \
             servers, and run the command with -as-original instead of -dry-run.",
        ),
        ImportState::Written(entries) => {
            out::line(&format!("Success! Imported and verified {entries} entries.\n\nNext steps:"));
            for (step, number) in steps.iter().zip(1..) {
                out::line(&format!("  {number}. {step}"));
            }
        }
    }

    // The skips that weaken security come last. The report may be long, and only its end remains on
    // the screen.
    if !imported.weakening_skips.is_empty() {
        out::line(imported.weakening_skips.trim_end());
    }
    Ok(())
}

fn next_steps(imported: &Imported, config: &[&str], is_test_copy: bool) -> Vec<String> {
    let flags: Vec<_> = config.iter().map(|path| format!("-config={path}")).collect();
    let first = if is_test_copy {
        "Keep your clients on the old servers. This test copy changes no other systems."
    } else {
        "Keep the old servers stopped. Both would accept the same tokens and revoke the same leases.\n     \
         For a trial beside them, import into another storage with -test-copy instead."
    };

    let mut steps = vec![first.to_owned()];
    if imported.needs_setup {
        steps.push("Set up the node: strongroom operator setup -first -imported".to_owned());
        return steps;
    }
    steps.push(format!("Start the server: strongroom server {}", flags.join(" ")));

    let unseal = match imported.unseal {
        Unseal::WithKeys => "Unseal it with the same keys: strongroom operator unseal",
        Unseal::Automatic => "It unseals itself. The recovery keys stay the same.",
        Unseal::WithMigration => {
            "The configuration has a new seal, so enter the old keys with: strongroom operator \
             unseal -migrate"
        }
    };
    steps.push(unseal.to_owned());
    if imported.is_clustered {
        steps.push("Let the other nodes of a cluster join with empty folders.".to_owned());
    }
    steps
}
