//! Writes `.env` files that a shell can read with `source` without running anything.

use serde_json::Value;

use crate::commands::kv::{dotenv::JSON_COMMENT, files::Data};

/// Variables that make a shell or the loader of programs run code. Some shells evaluate the value of
/// a numeric variable such as `OPTIND` at the assignment, including the commands in it.
const CONTROLLING: &str = "CDPATH COLUMNS EGID EUID FCEDIT FPATH FUNCNEST GCONV_PATH GID \
    GLIBC_TUNABLES GLOBIGNORE HISTCMD \
    HISTFILE HISTSIZE HOME IFS JOBMAX KEYTIMEOUT LD_AUDIT LD_LIBRARY_PATH LD_PRELOAD LINENO LINES \
    LISTMAX MAIL MAILCHECK MAILPATH MODULE_PATH NULLCMD OPTIND PATH PPID PROMPT PROMPT2 PROMPT3 PROMPT4 \
    PROMPT_COMMAND PS0 PS1 PS2 PS3 PS4 RANDOM READNULLCMD RPROMPT RPS1 RPS2 SAVEHIST SECONDS SHELLOPTS \
    SHLVL SPROMPT SRANDOM TMOUT UID ZDOTDIR cdpath fpath module_path path prompt";
/// Controlling variables whose value is a file or a folder, apart from those whose names end in
/// `PATH`. Even a number is dangerous there, because it can be the name of a file.
const NAMING_FILES: &str =
    "BASH_ENV FCEDIT HISTFILE HOME LD_AUDIT LD_PRELOAD NULLCMD READNULLCMD ZDOTDIR";
/// Prefixes of the names of further variables that make a shell or the loader run code.
const CONTROLLING_PREFIXES: [&str; 3] = ["BASH", "DYLD_", "ZSH_"];

pub(in crate::commands::kv) const NO_NAME: &str = "is not the name of a shell variable";
pub(in crate::commands::kv) const CONTROLS: &str = "controls the shell that reads the file";

/// Returns the text of a file with the keys of a secret, or the reason why only JSON can hold them.
pub(in crate::commands::kv) fn text(data: &Data) -> Result<String, String> {
    let mut file = String::new();
    for (name, value) in data {
        let (text, comment) = match value {
            Value::String(text) => (text.clone(), String::new()),
            other => (other.to_string(), format!(" {JSON_COMMENT}")),
        };
        check(name, &text).map_err(|cause| format!("the key {name:?} {cause}"))?;
        file.push_str(&format!("{name}={}{comment}\n", quoted(&text)));
    }
    Ok(file)
}

/// Returns the keys whose values a shell reads unchanged, but a dotenv library may not.
pub(in crate::commands::kv) fn only_for_shells(data: &Data) -> Vec<&str> {
    let affected = data.iter().filter(|(_, value)| is_only_for_shells(value));
    affected.map(|(name, _)| name.as_str()).collect()
}

fn is_only_for_shells(value: &Value) -> bool {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    // python-dotenv replaces escapes and `${NAME}` even in single quotes.
    !needs_double_quotes(&text)
        && (["'", "\r", r"\\", "${"].iter().any(|it| text.contains(it)) || text.ends_with('\\'))
}

/// Quotes a value so that a shell reads it unchanged.
fn quoted(text: &str) -> String {
    if needs_double_quotes(text) {
        return format!("\"{text}\"");
    }
    // An empty pair of quotes separates CR from LF, because readers would take both for a Windows
    // line end.
    format!("'{}'", text.replace('\'', r"'\''").replace("\r\n", "\r''\n"))
}

/// Reports whether a text has an apostrophe, and nothing that has a meaning in double quotes.
fn needs_double_quotes(text: &str) -> bool {
    text.contains('\'') && !text.contains(['"', '\\', '$', '`', '\r'])
}

/// Checks that a name and a value are safe as a variable. The error completes the sentence "The key
/// …".
pub(in crate::commands::kv) fn check(name: &str, value: &str) -> Result<(), &'static str> {
    let is_name = name.starts_with(|it: char| !it.is_ascii_digit())
        && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_');
    let controls = CONTROLLING.split(' ').any(|known| known == name)
        || CONTROLLING_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        // `ENV` often names a stage. For a shell, it names a file to run.
        || (name == "ENV" && value.contains(['/', '$', '`']));

    let names_file = name.to_ascii_lowercase().ends_with("path")
        || name.starts_with("DYLD_")
        || NAMING_FILES.split(' ').any(|known| known == name);
    // A plain number contains no command, so it is safe unless the variable names a file.
    let is_harmless = value.parse::<u64>().is_ok() && !names_file;

    if !is_name {
        Err(NO_NAME)
    } else if controls && !is_harmless {
        Err(CONTROLS)
    } else if value.contains('\0') {
        Err("has a NUL byte, which no variable can hold")
    } else {
        Ok(())
    }
}
