//! Tests of `kv import`, `kv export`, `kv copy` and `kv move`.

use std::{fs, os::unix::fs::PermissionsExt};

use super::{Case, Terminal, fails, ok};
use crate::support::{TestServer, mount_kv};

/// Accepts the lines of progress that a slow machine prints.
const ANY_PROGRESS: &[&str] = &[""];

/// JSON that an unguarded parser reads as `{"k": 7}`.
const RESERVED_KEY: &str = r#"{"k": {"$serde_json::private::Number": "7"}}"#;

const CASES: &[Case] = &[
    ok("kv import secret/a windows.env", &["secret/a: adds KEY, USER\nSuccess! Wrote 1 secret."]),
    ok("kv export secret/a", &["{\n  \"KEY\": \"one\\ntwo\",\n  \"USER\": \"Zoë\"\n}\n"]),
    ok("kv import secret/a windows.env", &["unchanged"]),
    fails(
        2,
        "kv import secret/a long.json",
        &["exists", "adds ID, ON; removes KEY, USER", "-merge"],
    ),
    ok("kv import -overwrite -dry-run secret/a long.json", &["removes KEY", "Dry run"]),
    ok("kv import -merge secret/a long.json", &["secret/a: adds ID, ON\n"]),
    ok("kv export secret/a out.env", &["Success"]),
    fails(1, "kv export secret/a out.env", &["out.env exists; use -overwrite"]),
    ok("kv import -mount=kv dir/b out.env", &["Success"]),
    ok("kv export kv/dir/b", &["\"ID\": 123456789012345678901234567890.10,", "\"ON\": true"]),
    ok("kv export -overwrite kv/ long.json", &["Success"]),
    ok("kv import secret/all/ long.json", &["secret/all/dir/b: adds ID, KEY, ON, USER"]),
    ok("kv import secret/all/dir/b out.env", &["unchanged"]),
    ok("kv delete secret/all/dir/b", &["Success"]),
    ok("kv export secret", &["\"a\": {"]).err(&["secret/all/dir/b is deleted"]),
    ok("kv import secret/all/ long.json", &["Wrote 1 secret"]),
    fails(1, "kv import secret/all/ -", &["relative segment"]).stdin(r#"{"../a": {"k": "v"}}"#),
    fails(1, "kv import secret/all/ out.env", &["is a folder"]),
    fails(1, "kv import secret/c -", &["\"k\" occurs twice"]).stdin(r#"{"k": 1, "k": 2}"#),
    fails(1, "kv import secret/c -", &["line 2", "remove the comment"]).stdin("{\n // a\n}"),
    fails(1, "kv import secret/c -", &["no variables"]),
    fails(1, "kv import secret/c -", &["is reserved"]).stdin(RESERVED_KEY),
    fails(1, "kv put secret/c -", &["is reserved"]).stdin(RESERVED_KEY),
    fails(1, "kv import secret/c -", &["in K", "is reserved"])
        .stdin(r#"K='{"$serde_json::private::Number":"7"}' # type: json"#),
    fails(1, "kv export -type=env secret/all/", &["export a folder as JSON"]),
    fails(2, "kv export secret/all", &["a folder needs a slash"]),
    ok(
        "kv copy -dry-run secret/all/ secret/new",
        &["secret/all/dir/b -> secret/new/dir/b\nDry run"],
    ),
    ok("kv move -mount=secret all/ new/", &["Success! Moved 1 secret."]),
    fails(2, "kv copy secret/a secret/new/dir/b", &["exists", "-overwrite"]),
    ok("kv copy -overwrite secret/a secret/new/dir/b", &["(replaces a secret)"]),
    ok("kv import kv/many/ many.json", &["Wrote 60 secrets"]).err(ANY_PROGRESS),
    fails(2, "kv move kv/many/ kv/moved/", &["nothing was changed", "-in-steps"]),
    ok("kv copy -in-steps -after=9 kv/many/ kv/none/", &["Copied 0 secrets"])
        .err(&["skips every secret"]),
    ok("kv import -after=zzz kv/none/ many.json", &["Wrote 0 secrets"])
        .err(&["skips every secret"]),
    ok("kv copy -in-steps -after=8 kv/many/ kv/again/", &["Copied 1 secret"]),
    ok("kv copy -in-steps kv/many/ kv/again/", &["Copied 60 secrets"])
        .err(&["unchanged: 1 of 60 secrets"]),
    ok("kv move -in-steps kv/many/ kv/moved/", &["Success! Moved 60 secrets."]).err(ANY_PROGRESS),
    ok("kv move -after=8 kv/moved/ kv/last/", &["Moved 1 secret"]).err(&["still has secrets"]),
    ok("kv import -after=8 kv/rest/ many.json", &["kv/rest/9: adds k\nSuccess! Wrote 1 secret."]),
    fails(1, "kv import -after=8 kv/rest many.json", &["needs a folder"]),
    ok("kv import secret/one many.json", &["Wrote 1 secret"])
        .err(&["folder export", "secret/one/"]),
    ok("kv import secret/shell -", &["adds A, C, E, G, H, I\n"])
        .stdin("export A=1 B=2\nC=1;D=2\nE= F=2\nG=1; # note\nH=1 \\\nI==1")
        .err(&[
            "standard input, line 1: A takes the rest",
            "C takes",
            "E takes",
            "G ends",
            "H ends",
            "I begins",
        ]),
    ok("kv get -field=A secret/shell", &["1 B=2"]),
    ok("kv import secret/plain -", &["adds A, B, C, D\n"])
        .stdin("A='1 B=2'\nB=-Da=1 -Db=2\nC=x?a=1&b=2\nD=1 # or D=2;"),
    fails(1, "kv import secret/c -", &["one variable per line"]).stdin("export A='1' B='2'"),
    fails(1, "kv import secret/c -", &["YAML"]).stdin("# note\nkey: YQ==\n"),
    fails(1, "kv import -type=json secret/c -", &["YAML"]).stdin("---\ndb:\n  user: a\n"),
    fails(1, "kv import secret/c -", &["INI or TOML"]).stdin("[default]\nkey = a\n"),
    fails(1, "kv import secret/c -", &["JSON after a comment"]).stdin("# note\n{\"a\": 1}"),
    ok("kv import secret/twice/ -", &["Wrote 1 secret"])
        .stdin(r#"{"a": {"k": 1, "k": 2}}"#)
        .err(&["\"k\" occurs twice in \"a\""]),
    ok("secrets enable -path=old -version=1 kv", &["Success"]),
    ok("secrets tune -version=2 old", &["Success"]).err(&["from version 1 to version 2"]),
];

#[tokio::test]
async fn files_are_imported_and_exported_and_secrets_are_moved() {
    let (server, root) = TestServer::dev().await;
    mount_kv(&root).await;
    let terminal = Terminal::new(&server.url(), "root");
    let windows = "\u{feff}# settings\r\nexport USER=Zoë \r\nKEY=\"one\r\ntwo\"\r\n".encode_utf16();
    terminal.write("windows.env", windows.flat_map(u16::to_le_bytes).collect::<Vec<_>>());
    terminal
        .write("long.json", "\u{feff}{\"ID\": 123456789012345678901234567890.10, \"ON\": true}");
    let many: Vec<_> = (0..60).map(|number| format!("\"{number}\": {{\"k\": \"v\"}}")).collect();
    terminal.write("many.json", format!("{{{}}}", many.join(",")));
    terminal.check(CASES);
    for name in ["out.env", "long.json"] {
        let mode = fs::metadata(terminal.home.path().join(name)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
    }
}
