//! Tests of the progress that long commands show on a terminal.

use std::process::{Command, Stdio};

use super::Terminal;
use crate::support::{FILE, RAFT, TestServer, binary, cluster_listener};

/// Runs a command line with standard error on a terminal, and returns what the terminal has got.
pub(super) fn shown(terminal: &Terminal, line: &str) -> String {
    in_terminal(terminal, &format!("{line} >stdout"))
}

/// Runs a command line on a terminal, and returns what the terminal has got.
pub(super) fn in_terminal(terminal: &Terminal, line: &str) -> String {
    let mut script = Command::new("script");
    script.args(["-qec", &format!("\"$PROGRAM\" {line}"), "/dev/null"]);
    script.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("PROGRAM", binary());
    script.env("STRONGROOM_ADDR", &terminal.url).env("STRONGROOM_TOKEN", &terminal.token);
    script.env("TERM", "xterm").env("STRONGROOM_CLI_NO_COLOR", "1");
    script.env("HOME", terminal.home.path()).current_dir(terminal.home.path());
    let output = script.stdin(Stdio::null()).output().expect("script is missing");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{line}: {text}");
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn long_commands_show_progress_only_on_a_terminal() {
    let (server, _root, keys) = TestServer::unsealed_with_listener(RAFT, &cluster_listener()).await;
    let terminal = Terminal::new(&server.url(), &keys.root_token);
    terminal.write("file.hcl", FILE.replace("{folder}", "."));
    for (line, text) in [
        ("operator raft snapshot save a.snap", "Saving the snapshot"),
        ("operator raft snapshot inspect a.snap", "Checking the snapshot"),
        ("debug -duration=1s -target=config", "Recording; Ctrl-C"),
        ("operator diagnose -config=file.hcl -skip=disk,system,listener", "Parse Configuration"),
        ("plugin bench -n=1 inmem", "Measuring the calls"),
        ("plugin test -only=S01 -volatile inmem", "Running the conformance suite"),
        ("operator raft snapshot restore a.snap", "Restoring the snapshot"),
    ] {
        let piped = terminal.run(line, "");
        // The log of a CI shows with these lines which case takes long.
        let lines = if line.starts_with("plugin test") { "S01 reading a missing key" } else { "" };
        let lines = if line.contains("restore") { "WARNING! A restore undoes" } else { lines };
        let printed = String::from_utf8_lossy(&piped.stderr);
        assert!(printed.starts_with(lines) && printed.is_empty() == lines.is_empty(), "{piped:?}");
        assert!(piped.status.success() && !printed.contains('\x1b'), "{line}: {piped:?}");
        server.active().await;
        let shown = shown(&terminal, line);
        assert!(shown.contains(text), "{line}: {shown:?}");
        let (_, last) = shown.rsplit_once("\x1b[2K").unwrap();
        // Removing the bar would erase the end of an earlier warning.
        let ends_cleanly =
            if line.contains("restore") { last.contains(lines) } else { last.is_empty() };
        assert!(ends_cleanly && !shown.contains("\x1b[35m"), "{line}: {shown:?}");
    }
}
