//! `operator migrate`: copies the data of a stopped server to another storage.

use offline::migration::{CopyOptions, Migration, PARALLEL, PARALLEL_MAX};
use terminal::{Args, Arguments, Command, Failure, Flag, Globals, Outcome, out};

use crate::{commands::server::log_flags, progress::Progress};

const NEXT_STEPS: &str = "The source is closed, so no server can use it. To go back, use -unmark-source.\n\n\
    Next steps:\n  \
    1. Replace the storage stanza on every server, including standbys.\n  \
    2. Start the servers, and unseal them as before.\n  \
    3. Once they work, delete the data of the source, or remove the servers' access to it.\n     \
    If the destination is a subdirectory of the source, keep that subdirectory.";
const SOURCE_KEPT: &str = "The source stays open. Never run servers on both storages: each would accept the tokens\n\
    that the other has revoked, and both would rotate the same passwords.\n\
    To switch to the copy, first run this command with -mark-source instead of -keep-source.";
const MARKED: &str = "Success! The source is marked as migrated, so no server can use it.\n\
    This run has copied nothing. To remove the marker, use -unmark-source.";
const UNMARKED: &str = "Success! Servers can use the source. Stop those of the destination first.\n\
    The source lacks all changes since the migration, including revocations.";

const FLAGS: &[Flag] = &[
    Flag::text("config", "The file with the storage_source and storage_destination stanzas."),
    Flag::boolean(
        "keep-source",
        "Only read the source, and let servers go on using it, as for a backup.",
    ),
    Flag::boolean(
        "reset",
        "Delete the incomplete copy in the destination, and copy nothing. Other data is never deleted.",
    ),
    Flag::boolean(
        "mark-source",
        "Close a source that -keep-source has left open, and copy nothing.",
    ),
    Flag::boolean("unmark-source", "Let servers use a closed source again, and copy nothing."),
    Flag::text(
        "start",
        "Copy only this key and the keys after it. The destination must already have the others. \
         Without this flag, the command continues where it was interrupted.",
    ),
    Flag::number(
        "max-parallel",
        "The number of concurrent calls to each storage backend, from 1 to 1024. The default is \
         32.",
    ),
    Flag::text("log-level", "Log level: trace, debug, info, warn or error.")
        .or_variable("LOG_LEVEL"),
];

pub(super) const COMMAND: Command = Command {
    name: "operator migrate",
    summary: "Migrate data between storage backends",
    usage: "[options]",
    about: "Copies the encrypted data from one storage backend to an empty one, and then compares \
            both. It needs no keys. Stop all servers first, and run the command as the server's \
            user.\n\n\
            Once the copy is verified, the command closes the source, so that no server can use it. \
            Until then, no server can open the destination. After an interruption, run the same \
            command again.",
    examples: &[
        ("Copy the data:", "strongroom operator migrate -config=migrate.hcl"),
        ("Delete an incomplete copy:", "strongroom operator migrate -config=migrate.hcl -reset"),
    ],
    flags: &[FLAGS],
    globals: Globals::None,
    arguments: Arguments::Exactly(0),
    run,
};

/// What a run of the command does.
#[derive(Clone, Copy)]
enum Action {
    Move,
    Copy,
    Reset,
    MarkSource,
    UnmarkSource,
}

impl Action {
    fn of_flags(args: &Args) -> Outcome<Self> {
        let flags = [
            ("keep-source", Self::Copy),
            ("reset", Self::Reset),
            ("mark-source", Self::MarkSource),
            ("unmark-source", Self::UnmarkSource),
        ];
        let mut given = flags.into_iter().filter(|(flag, _)| args.flags.is(flag));

        let Some((_, action)) = given.next() else { return Ok(Self::Move) };
        if given.next().is_some() {
            return Err(Failure::local(
                "Use only one of -keep-source, -reset, -mark-source and -unmark-source",
            ));
        }
        Ok(action)
    }
}

fn run(args: &Args) -> Outcome {
    let file = args.flags.non_empty("config");
    let file =
        file.ok_or_else(|| Failure::local("Must specify exactly one config path using -config"))?;
    let start = args.flags.non_empty("start").map(str::to_owned);
    let parallel = parallel(args)?;
    let action = Action::of_flags(args)?;

    let migration = Migration::load(file, &log_flags(args)?)?;
    let progress = Progress::spinner("opening the storages");
    let show = |text: &str| progress.say(text);

    let result = match action {
        Action::MarkSource => {
            migration.mark_source(/* is_migrated */ true, &show).map(|()| MARKED.to_owned())
        }
        Action::UnmarkSource => {
            migration.mark_source(/* is_migrated */ false, &show).map(|()| UNMARKED.to_owned())
        }
        Action::Reset => migration.reset(parallel, &show).map(|had_copy| {
            if had_copy {
                "Success! The incomplete copy was deleted.".to_owned()
            } else {
                "Success! The destination has no incomplete copy.".to_owned()
            }
        }),
        Action::Move | Action::Copy => {
            let keeps_source = matches!(action, Action::Copy);
            let advice = if keeps_source { SOURCE_KEPT } else { NEXT_STEPS };

            migration.run(&CopyOptions { start, parallel, keeps_source }, &show).map(|entries| {
                format!(
                    "Success! All of the keys have been migrated.\nVerified {entries} entries.\n\n\
                     {advice}"
                )
            })
        }
    };
    drop(progress);

    // As in Vault, a failure after the configuration was loaded has the exit code 2.
    out::line(&result.map_err(|error| Failure::remote(format!("Error migrating: {error}")))?);
    Ok(())
}

fn parallel(args: &Args) -> Outcome<usize> {
    let Some(number) = args.flags.number("max-parallel") else { return Ok(PARALLEL) };
    usize::try_from(number)
        .ok()
        .filter(|number| (1..=PARALLEL_MAX).contains(number))
        .ok_or_else(|| Failure::Local(format!("-max-parallel: must be from 1 to {PARALLEL_MAX}")))
}
