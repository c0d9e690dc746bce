//! Tests of large files as input of `kv import` and `kv put`, with limited memory.

use std::process::Output;

use super::Terminal;
use crate::support::{TestServer, binary, isolated};

/// Runs a command line with at most 512 MiB of writable memory.
fn limited(terminal: &Terminal, line: &str) -> Output {
    let mut shell = isolated("sh");
    shell.current_dir(terminal.home.path());
    shell.env("VAULT_ADDR", &terminal.url).env("VAULT_TOKEN", &terminal.token);

    let script = format!("ulimit -d 524288 && exec \"$0\" {line}");
    shell.args(["-c", &script]).arg(binary()).output().unwrap()
}

#[tokio::test]
async fn a_file_with_many_lines_is_read_and_gets_few_warnings() {
    let (server, _root) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.write("a.env", String::from_iter((0..400_000).map(|it| format!("K{it}=$A\n"))));

    let output = limited(&terminal, "kv import -dry-run secret/a a.env");

    assert!(output.status.success(), "{}", output.status);
    assert_eq!(String::from_utf8(output.stdout).unwrap().matches(" K").count(), 400_000);
    assert_eq!(String::from_utf8(output.stderr).unwrap().matches("not expanded").count(), 100);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn too_many_values_are_rejected_before_they_fill_the_memory() {
    let (server, _root) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    let numbers = format!("[{}1]", "1,".repeat(15_000_000));
    terminal.write("numbers.json", format!(r#"{{"a": {numbers}}}"#));
    terminal.write("numbers.env", format!("A={numbers} # type: json"));
    terminal.write("objects.json", format!(r#"{{"a": [{}1]}}"#, r#"{"a":1},"#.repeat(900_000)));

    for line in [
        "kv import secret/a numbers.json",
        "kv import secret/a numbers.env",
        "kv import secret/a objects.json",
        "kv put secret/a @numbers.json",
    ] {
        let output = limited(&terminal, line);
        assert_eq!(output.status.code(), Some(1), "{line}: {output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("too many values"), "{line}");
    }

    // These values just fit, so the server gets them.
    terminal.write(
        "most.json",
        format!(r#"{{"a": [{}1]}}"#, "1.2345678901234567890123456,".repeat(1_040_000)),
    );
    let output = limited(&terminal, "kv import secret/a most.json");
    assert_eq!(output.status.code(), Some(2), "{output:?}");

    // Punctuation in a string is no value.
    terminal.write("text.json", format!(r#"{{"a": "\"{}"}}"#, "{".repeat(400_000)));
    terminal.output("kv import secret/a text.json");
}

#[tokio::test]
async fn the_limit_holds_for_each_secret_of_a_folder() {
    let (server, _root) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    let secrets = String::from_iter((0..200_000).map(|it| format!(r#""s{it}": {{"k": 1}},"#)));
    terminal.write("folder.json", format!(r#"{{{secrets} "z": {{"k": 1}}}}"#));

    let printed = terminal.output("kv import -after=y secret/ folder.json");

    assert!(printed.contains("Wrote 1 secret"), "{printed}");
}
