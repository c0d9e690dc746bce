//! Tests of the completion scripts in the real shells, and of the man page in `man`.

use std::{fs, process::Command};

use tempfile::TempDir;

use super::{bash, run, script};
use crate::support::binary;

/// Incomplete command lines, and the only word that completes each of them.
const LINES: [(&str, &str); 6] = [
    ("strongroom opera", "operator"),
    ("strongroom kv metadata g", "get"),
    ("strongroom operator raft snapshot sa", "save"),
    ("strongroom kv get -mou", "-mount"),
    ("strongroom kv get secret/app -tls-sk", "-tls-skip-verify"),
    ("strongroom server -dev-no-st", "-dev-no-store-token"),
];

/// Returns a new folder with a file that contains the output of a command.
fn printed(arguments: &[&str], file: &str) -> TempDir {
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join(file), run(Command::new(binary()).args(arguments))).unwrap();
    folder
}

#[test]
fn bash_completes_commands_and_flags() {
    let folder = printed(&["completion", "bash"], "script");
    let complete = |line: &str| {
        let call = "COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _strongroom || :; echo ${COMPREPLY[@]}";
        bash(folder.path(), &format!("source ./script; COMP_WORDS=({line}); {call}"))
    };
    for (line, word) in LINES {
        assert_eq!(complete(line).trim_end_matches(['=', '\n']), word, "{line}");
    }
    assert_eq!(complete("strongroom server -conf"), "-config=\n");
    assert_eq!(complete("strongroom status -mou"), "\n");
}

#[test]
fn fish_completes_commands_and_flags() {
    let folder = printed(&["completion", "fish"], "script");
    let calls: String = LINES.iter().map(|(line, _)| format!("complete -C '{line}';")).collect();
    let mut fish = Command::new("fish");
    fish.args(["--no-config", "-c", &format!("function strongroom; end; source script; {calls}")]);
    let offered = run(fish.current_dir(folder.path()).env("HOME", folder.path()));
    // fish also offers words that only contain the typed letters.
    for (line, word) in LINES {
        let has_word = |offer: &str| offer.split(['\t', '=']).next() == Some(word);
        assert!(offered.lines().any(has_word), "{line}\n{offered}");
    }
    assert!(offered.contains("operator\tOperate the server"), "{offered}");
}

#[test]
fn zsh_completes_commands_and_flags() {
    let folder = printed(&["completion", "zsh"], "_strongroom");
    let mut zsh = Command::new("zsh");
    zsh.arg("-f").arg(script("complete.zsh")).args(LINES.map(|(line, _)| line));
    let completed = run(zsh.current_dir(folder.path()).env("HOME", folder.path()));
    let words = completed.lines().filter_map(|line| line.split_whitespace().last());
    let words: Vec<&str> = words.map(|word| word.trim_end_matches('=')).collect();
    assert_eq!(words, LINES.map(|(_, word)| word), "{completed}");
}

#[test]
fn an_unknown_shell_is_refused() {
    let output = Command::new(binary()).args(["completion", "csh"]).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("choose bash, zsh or fish"));
}

#[test]
fn the_man_page_has_all_commands() {
    let folder = printed(&["man-page"], "page");
    assert_eq!(bash(folder.path(), "groff -man -Tutf8 -ww -z page 2>&1"), "");
    let page = bash(folder.path(), "groff -man -Tascii -P-cbou -rLL=300n page");
    let help = run(Command::new(binary()).arg("-h"));
    let listed = help.lines().filter_map(|line| line.strip_prefix("    ")?.split(' ').next());
    for name in listed.chain(["kv metadata get", "operator raft snapshot save"]) {
        assert!(page.contains(&format!("\n   {name}\n")), "{name}");
    }
    for text in ["-dev-root-token-id=<text>", "STRONGROOM_CACERT", "$ strongroom server -dev\n"] {
        assert!(page.contains(text), "{text}");
    }
}
