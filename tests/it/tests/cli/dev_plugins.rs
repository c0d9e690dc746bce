//! Tests of `server -dev-plugin-dir` and `plugin list TYPE`.

use std::{
    fs::{self, File},
    os::unix::fs::PermissionsExt,
    process::Command,
};

use testkit::poll::block_until;

use super::{Terminal, fails, ok};
use crate::{
    external::{PROBE, program},
    support::{KillOnDrop, binary, free_address},
};

#[test]
fn a_development_server_registers_the_plugins_of_a_directory() {
    let (address, (probe, sha256)) = (free_address(), program(PROBE));
    let terminal = Terminal::new(&format!("http://{address}"), "root");
    let home = terminal.home.path();
    fs::create_dir(home.join("bin")).unwrap();
    // The name suggests the wrong type.
    fs::copy(probe, home.join("bin/oauth")).unwrap();
    terminal.write("bin/read me", "no binary");
    terminal.write("bin/broken", "no plugin");
    fs::set_permissions(home.join("bin/broken"), fs::Permissions::from_mode(0o755)).unwrap();
    let log = File::create(home.join("log")).unwrap();
    let mut command = Command::new(binary());
    command.env_clear().env("HOME", home).current_dir(home);
    command.args(["server", "-dev", "-dev-root-token-id=root", "-dev-plugin-dir=bin"]);
    command.arg(format!("-dev-listen-address={address}"));
    let mut server =
        KillOnDrop(command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap());
    let log = || fs::read_to_string(home.join("log")).unwrap();
    block_until("the server is ready, and has reported the broken file", || {
        assert_eq!(server.0.try_wait().unwrap(), None, "{}", log());
        log().contains("Never use") && log().contains("cannot register a binary")
    });
    assert!(!terminal.output("plugin list auth").contains("oauth"));
    assert!(terminal.output("plugin list secret").contains("oauth"), "{}", log());
    // A developer registers each new build in this way.
    terminal.output(&format!("plugin register -sha256={sha256} secret oauth"));
    terminal.check(&[
        ok("plugin list secret", &["Version", "oauth ", "transit "]),
        ok("plugin list -detailed auth", &["Deprecation Status", "approle "]),
        ok("plugin list -format=json database", &["\"database\": [", "\"details\": ["]),
        fails(1, "plugin list storage", &["auth, database or secret"]),
        ok("secrets enable oauth", &["Success"]),
        ok("read oauth/creds", &["user1"]),
        fails(1, "server -dev -dev-nodes=3 -dev-plugin-dir=bin", &["-dev-plugin-dir"]),
    ]);
}
