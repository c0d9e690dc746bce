//! Finds the command of a command line, runs it, and returns the exit code.

use std::io::{IsTerminal, stderr};

use rustix::process::{Resource, Signal, getrlimit};
use server::Catalog;
use terminal::{Args, Command, Failure, FlagType, FlagValues, Group, flags, out, stdout, warnings};
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    commands::{self, kv::run::launcher, lacking, operator::diagnose},
    completion, help,
    session::denial,
};

/// Exit code if the first words name no command.
const NO_SUCH_COMMAND: u8 = 127;
/// Maximum number of words in the name of a command.
const NAME_WORDS_MAX: usize = 4;

/// The command or command group found at the start of a command line, with the remaining arguments.
pub(crate) enum Lookup<'a> {
    Command(&'static Command, &'a [String]),
    Group(&'static Group, &'a [String]),
    Nothing,
}

/// Runs a command line and returns the exit code, which is 0 only if the output was written.
pub(crate) fn to_end(words: &[String], providers: &Catalog) -> u8 {
    // The command `run` installs no handler. Its program could then no longer inherit an ignored
    // SIGXFSZ.
    if words.first().is_none_or(|word| word != "run" && word != launcher::NAME) {
        survive_file_size_limit();
    }

    let code = run(words, providers);
    code.max(stdout::finish().is_err().into())
}

/// Makes a write beyond `ulimit -f` return an error. By default, SIGXFSZ kills the process.
fn survive_file_size_limit() {
    if getrlimit(Resource::Fsize).current.is_some()
        && let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_io().build()
    {
        // The handler stays installed after its runtime has ended.
        let _context = runtime.enter();
        drop(signal(SignalKind::from_raw(Signal::XFSZ.as_raw())));
    }
}

fn run(words: &[String], providers: &Catalog) -> u8 {
    match words.first().map(String::as_str) {
        Some("-v" | "-version" | "--version") => return run(&["version".to_owned()], providers),
        Some("-h" | "-help" | "--help" | "help") if words.len() == 1 => {
            out::line(&help::top());
            return 0;
        }
        // Only the server starts this, as the parent of an external plugin.
        Some(server::LAUNCHER) => return server::launch(words.get(1..).unwrap_or_default()),
        // Only `run -watch` starts this.
        Some(launcher::NAME) => return launcher::launch(words.get(1..).unwrap_or_default()),
        // Only the completion scripts start this.
        Some("__complete") => return completion::names::print(providers),
        // `help kv get` means the same as `kv get -h`.
        Some("help") => {
            let mut words = words.get(1..).unwrap_or_default().to_vec();
            words.push("-h".to_owned());
            return run(&words, providers);
        }
        _ => {}
    }

    match find(words) {
        Lookup::Command(command, rest) => {
            let rest = with_end_of_flags(command, rest);
            if wants_help(&rest) {
                out::line(&help::command(command));
                return 0;
            }
            execute(command, &rest, providers)
        }
        Lookup::Group(group, rest) if rest.first().is_some_and(|word| is_help(word)) => {
            out::line(&help::group(group));
            0
        }
        Lookup::Group(group, rest) => {
            report_unknown(&format!("{} ", group.name), rest, &help::group(group));
            1
        }
        Lookup::Nothing => {
            report_unknown("", words, &help::top());
            NO_SUCH_COMMAND
        }
    }
}

/// Inserts `--` before the first argument of a command that starts another program. So a later `-h`
/// or `-path` belongs to that program.
fn with_end_of_flags(command: &Command, words: &[String]) -> Vec<String> {
    let mut words = words.to_vec();
    if !commands::WRAPPERS.contains(&command.name) {
        return words;
    }

    let mut index = 0;
    while let Some(word) = words.get(index).filter(|word| *word != "--") {
        if !word.starts_with('-') {
            words.insert(index, "--".to_owned());
            break;
        }

        let name = word.trim_start_matches('-');
        let flag = command.all_flags().flatten().find(|flag| flag.is_named(name));
        let takes_next_word = flag.is_some_and(|flag| flag.kind != FlagType::Bool);
        index += if takes_next_word { 2 } else { 1 };
    }
    words
}

/// Reports that the first of `words` is no command, and prints the usage. If that word is missing
/// or a flag, prints only the usage. `group` is empty, or the name of a group with a final space.
fn report_unknown(group: &str, words: &[String], usage: &str) {
    let Some(word) = words.first().filter(|word| !word.starts_with('-')) else {
        return out::note(usage);
    };

    let name = format!("{group}{word}");
    out::error(&format!("Strongroom has no command \"{name}\".\n"));
    if let Some(alternative) = lacking::alternative(&name) {
        return out::note(&alternative);
    }

    if let Some(meant) = nearest_command(group, word) {
        out::warning(&format!("Did you mean \"strongroom {group}{meant}\"?\n"));
    }
    out::note(usage);
}

/// Returns the command within `group` that a user may have meant by `word`.
fn nearest_command(group: &str, word: &str) -> Option<&'static str> {
    let names = || completion::entries().filter_map(|(name, _)| name.strip_prefix(group));
    // The user may have omitted a group, as in `strongroom unseal`.
    let mut nested = names().filter(|name| name.split_once(' ').is_some_and(|it| it.1 == word));
    match (nested.next(), nested.next()) {
        (Some(only), None) => Some(only),
        _ => flags::nearest(word, names().filter(|name| !name.contains(' '))),
    }
}

/// Warns of each duration flag whose fraction of a second is lost.
fn warn_of_rounding(command: &Command, flags: &FlagValues) {
    for flag in command.all_flags().flatten().filter(|flag| flag.kind == FlagType::Ttl) {
        let name = flag.name;
        let given = flags.text(name).and_then(|text| hcl::units::duration(text).ok());
        if given.is_some_and(|duration| duration.subsec_nanos() > 0) {
            let used = flags.ttl(name).unwrap_or_default();
            out::warning(&format!("WARNING! -{name} takes whole seconds, so it becomes {used}."));
        }
    }
}

/// Warns of each flag that would restrict the result, but is empty. Vault accepts these flags.
fn warn_of_empty_limits(command: &Command, flags: &FlagValues) {
    for flag in command.all_flags().flatten() {
        let name = flag.name;
        // An empty -wait is an error.
        let is_limit = (flag.kind == FlagType::Ttl && name != "wait")
            || matches!(
                (command.name, name),
                ("token create", "use-limit" | "role") | ("policy write", "expiration")
            );
        if is_limit && flags.text(name) == Some("") {
            let effect = if name == "wrap-ttl" { "requests no wrapping" } else { "is ignored" };
            out::warning(&format!(
                "WARNING! -{name} is empty, so it {effect}. Check for an unset shell variable."
            ));
        }
    }
}

/// Parses the flags, runs the command, prints its warnings and its error, and returns the exit
/// code.
fn execute(command: &Command, words: &[String], providers: &Catalog) -> u8 {
    // A script may capture a single value with `2>&1`, so it gets the warnings only if the command fails.
    out::hold_warnings();
    let parsed = command.parse(words, providers);
    if stderr().is_terminal() || !parsed.as_ref().is_ok_and(Args::prints_one_value) {
        out::release_warnings();
    }

    let outcome = match parsed {
        Err(failure) if command.name == diagnose::COMMAND.name => {
            Err(diagnose::wrong_usage(failure))
        }
        parsed => parsed.and_then(|args| {
            warn_of_empty_limits(command, &args.flags);
            warn_of_rounding(command, &args.flags);
            (command.run)(&args).map_err(|failure| denial::with_hint(failure, &args.flags))
        }),
    };

    // The output is confirmed before the warnings are printed. With `2>&1`, unread warnings in the
    // pipe would look like unread output.
    let outcome = outcome.and(stdout::finish());

    // The error message may already contain the response's warnings, which are not printed twice.
    let error = outcome.as_ref().err().and_then(Failure::text).unwrap_or_default();
    warnings::discard(|warning| error.contains(warning));
    warnings::print();

    match outcome {
        Ok(()) | Err(Failure::Exit(0)) => 0,
        Err(failure) => {
            out::release_warnings();
            if let Some(text) = failure.text() {
                out::error(text);
            }
            failure.code()
        }
    }
}

/// Finds the CLI command or command group that matches the most words at the start of the command
/// line.
pub(crate) fn find(words: &[String]) -> Lookup<'_> {
    for count in (1..=NAME_WORDS_MAX).rev() {
        let Some((name, rest)) = words.split_at_checked(count) else { continue };
        let name = name.join(" ");

        if let Some(command) = commands::find(&name) {
            return Lookup::Command(command, rest);
        }
        if let Some(group) = commands::find_group(&name) {
            return Lookup::Group(group, rest);
        }
    }
    Lookup::Nothing
}

/// Reports whether a help flag stands before `--`.
fn wants_help(words: &[String]) -> bool {
    words.iter().take_while(|word| *word != "--").any(|word| is_help(word))
}

fn is_help(word: &str) -> bool {
    matches!(word, "-h" | "-help" | "--help")
}
