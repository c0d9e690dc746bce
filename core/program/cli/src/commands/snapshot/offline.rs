//! `operator snapshot restore -config`: restores a snapshot into the storage of stopped servers.

use std::{
    env,
    fs::File,
    io,
    os::{fd::AsFd, unix::process::CommandExt},
    path::PathBuf,
    process::Command,
};

use jiff::Timestamp;
use offline::restore::{
    IfUnsaved, Restore, RestoreOptions, SafetyFile, describe_undo_window, not_saved,
};
use server::{ServerOptions, error::Error};
use terminal::{Args, Failure, Flag, Outcome, out, pairs};

use crate::commands::server::log_flags;

pub(super) const CONFIG: Flag = Flag::list(
    "config",
    "Restore offline, into the storage backend of this server configuration. This needs no token \
     and no keys. Stop all servers first.",
);

/// Variable that [`repeat_as`] sets, so that the new process reads the snapshot from standard
/// input.
const ON_STDIN: &str = "STRONGROOM_SNAPSHOT_ON_STDIN";

const RESTORED: &str = "Success! The snapshot is restored. Unsealing needs the keys that were valid \
    when it was saved.";
const CLUSTER_STEPS: &str = "This node is now the only member of its cluster. If there were others, \
    do not repeat the command there:\n  \
    1. On each of them, move the directory \"raft\" out of the storage path BEFORE it starts.\n     \
    With their old data, they can form a second cluster.\n  \
    2. Start and unseal this node.\n  \
    3. Let the others join again through retry_join. For a node that \"operator setup\" created,\n     \
    run \"operator peer create -node-id=ID\" here, and \"operator setup -join\" there.";

pub(super) fn restore(args: &Args) -> Outcome {
    let online_only = ["test-copy", "as-original", "output-curl-string", "output-policy"];
    if let Some(flag) = online_only.into_iter().find(|flag| args.flags.is(flag)) {
        let problem = format!("-{flag} works only with a running server; remove it or -config");
        return Err(Failure::Local(problem));
    }

    let config = args.flags.list("config").into_iter().map(PathBuf::from).collect();
    let server = ServerOptions { config, ..log_flags(args)? };
    let restore = Restore::load(&server)?;
    let archive = match env::var_os(ON_STDIN) {
        Some(_) => io::stdin().as_fd().try_clone_to_owned().map_err(Failure::of)?.into(),
        None => super::open(args, Failure::Remote)?,
    };
    if let Some((user, group)) = restore.owner()
        && rustix::process::geteuid().is_root()
    {
        return Err(repeat_as(user, group, archive));
    }

    let on_saved = |saved| report_saved(args, saved);
    let options = RestoreOptions { force: args.flags.is("force"), on_saved: &on_saved };
    let restored = restore.run(archive, &server, &options);
    let has_undo_window = restored
        .map_err(|error| Failure::Remote(format!("Error installing the snapshot: {error}")))?;

    out::line(RESTORED);
    if has_undo_window {
        out::warning(&describe_undo_window(Timestamp::now()));
    }
    if restore.is_clustered() {
        out::warning(CLUSTER_STEPS);
    }
    Ok(())
}

/// Runs the command again as the owner of the storage's files, because the server could not open
/// files that root creates. Returns only if the process cannot be replaced.
///
/// `archive` becomes standard input, because that user may have no access to its path.
fn repeat_as(user: u32, group: u32, archive: File) -> Failure {
    out::warning(&format!("Continuing as the owner of the storage's files (user ID {user})."));

    let error = match env::current_exe() {
        Ok(program) => {
            let mut command = Command::new(program);
            command.args(env::args_os().skip(1)).uid(user).gid(group);

            // That user can read the environment, and must not get root's token.
            for prefix in client::settings::PREFIXES {
                command.env_remove(format!("{prefix}TOKEN"));
            }

            command.env(ON_STDIN, "1").stdin(archive).exec()
        }
        Err(error) => error,
    };

    Failure::Local(format!(
        "Cannot run this binary as the owner of the storage (user ID {user}): {}; run the command \
         as the server's user",
        pairs::cause(&error)
    ))
}

/// Handles the result of saving the current data before the restore. Prints the undo command. A
/// failed save stops the restore, unless `-allow-unsaved` or `-force` is set.
fn report_saved(args: &Args, saved: Result<SafetyFile, Error>) -> Result<(), Error> {
    let file = match saved {
        Ok(file) => file,
        Err(problem) => {
            let is_set = |flag| args.flags.is(flag);
            let if_unsaved = IfUnsaved::from_parameters(
                is_set("allow-unsaved") || is_set("force"),
                is_set("reject-losses"),
            );
            let warning =
                not_saved(&problem, if_unsaved).map_err(|error| Error::new(error.to_string()))?;
            out::warning(&format!("WARNING! {warning}"));
            return Ok(());
        }
    };

    let path = file.path.to_string_lossy();
    // Quoting fails only for a zero byte, which no path has.
    let path = shlex::try_quote(&path).unwrap_or_default();
    let advice = if file.is_temporary { " Its folder is temporary, so copy the file." } else { "" };
    out::warning(&format!(
        "The previous data is saved.{advice} To undo, stop all nodes, and run here:\n    \
         strongroom operator snapshot restore -config=SERVER_CONFIG {path}"
    ));
    Ok(())
}
