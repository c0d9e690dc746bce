//! Tests of the completion scripts in the real shells, and of the man page in `man`.

use std::{env, fs, os::unix::fs::symlink, process::Command};

use serde_json::json;
use tempfile::TempDir;

use super::{bash, run, script};
use crate::support::{TestServer, binary, create_token};

/// Incomplete command lines, and the only word that completes each of them.
const LINES: [(&str, &str); 6] = [
    ("strongroom opera", "operator"),
    ("strongroom kv metadata g", "get"),
    ("strongroom operator raft snapshot sa", "save"),
    ("strongroom kv get -mou", "-mount"),
    ("strongroom kv get secret/app -tls-sk", "-tls-skip-verify"),
    ("strongroom server -dev-no-st", "-dev-no-store-token"),
];

/// Command lines that end in a part of a name on the server, and the completed word in bash and zsh.
const NAMES: [(&str, &str); 10] = [
    ("strongroom kv get -namespace=t", "-namespace=team"),
    ("strongroom namespace lookup t", "team/"),
    ("strongroom secrets tune sec", "secret/"),
    ("strongroom kv get -mount=s", "-mount=secret/"),
    ("strongroom kv get -mount secret sh", "shop/"),
    ("strongroom read secret/data/sh", "secret/data/shop/"),
    ("strongroom kv get secret/shop/", r"secret/shop/a\ \$\(id\)"),
    ("strongroom auth tune t", "token/"),
    ("strongroom policy read -ns=team ap", "app"),
    ("strongroom token create -policy=a,ro", "-policy=a,root"),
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

#[tokio::test]
async fn all_shells_complete_names_from_the_server() {
    let (server, root) = TestServer::dev().await;
    root.write("secret/data/shop/a $(id)", &json!({"data": {"k": "v"}})).await.unwrap();
    root.write("sys/namespaces/team", &json!({})).await.unwrap();
    let policy = json!({"policy": r#"path "a" { capabilities = ["read"] }"#});
    root.write("team/sys/policies/acl/app", &policy).await.unwrap();
    let folder = printed(&["completion", "zsh"], "_strongroom");
    symlink(binary(), folder.path().join("strongroom")).unwrap();
    let shell = |name: &str| {
        let path = format!("{}:{}", folder.path().display(), env::var("PATH").unwrap());
        let mut shell = Command::new(name);
        shell.env_clear().env("PATH", path).env("HOME", folder.path()).current_dir(folder.path());
        shell.env("VAULT_ADDR", server.url()).env("VAULT_TOKEN", "root");
        shell
    };
    let lines = NAMES.map(|(line, _)| line);
    let in_bash = r#"source <(strongroom completion bash); for COMP_LINE; do
        COMP_WORDS=($COMP_LINE); COMP_POINT=${#COMP_LINE}; COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _strongroom strongroom "${COMP_WORDS[-1]}"; echo "${COMPREPLY[@]}"; done"#;
    let in_fish = "strongroom completion fish | source; for line in $argv; complete -C $line; end";
    let bash = run(shell("bash").args(["-c", in_bash, "bash"]).args(lines));
    let zsh = run(shell("zsh").arg("-f").arg(script("complete.zsh")).args(lines));
    let fish = run(shell("fish").args(["--no-config", "-c", in_fish]).args(lines));
    assert_eq!(bash.lines().collect::<Vec<_>>(), NAMES.map(|(_, word)| word));
    for (line, word) in NAMES {
        let completed = format!("{} {word}", line.rsplit_once(' ').unwrap().0);
        assert!(zsh.lines().any(|it| it.trim_end() == completed), "{line}\n{zsh}");
        assert!(fish.lines().any(|it| it.starts_with(&word.replace('\\', ""))), "{line}\n{fish}");
    }

    let limited = create_token(&root, json!({"num_uses": 1})).await;
    let ask = "printf 'strongroom kv get secret/' | strongroom __complete; strongroom policy list";
    let printed = run(shell("bash").env("VAULT_TOKEN", limited).args(["-c", ask]));
    assert!(printed.starts_with("secret/\ndefault\n"), "{printed}");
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
