//! Runs a test in a network namespace of its own, where it can use a fixed port such as 80.
//!
//! The namespace has only the loopback interface, so nothing in it reaches another machine.

use std::{env, fs, process::Command, thread};

use tempfile::NamedTempFile;

/// Environment variable that the test program has in the namespace.
const INSIDE: &str = "STRONGROOM_TEST_IN_NAMESPACE";

/// Prepares the namespace, and runs its arguments. Some clients look up the name of their machine.
/// The C library then must not ask the resolver of the system, for example through a Unix socket.
const SETUP: &str = r#"
PATH="$PATH:/usr/sbin" ip link set lo up
sources=$(mktemp)
echo 'hosts: files' > "$sources"
mount --bind "$sources" /etc/nsswitch.conf || true
rm "$sources"
exec "$0" "$@"
"#;

/// Reports whether the calling test runs in its namespace. If not, runs the test again in a new one,
/// and panics if it fails there. A test begins with `if !is_isolated() { return; }`.
pub fn is_isolated() -> bool {
    if env::var_os(INSIDE).is_some() {
        return true;
    }
    if !in_namespace().arg("true").status().is_ok_and(|status| status.success()) {
        crate::skip("needs the program ip, and the permission to create a network namespace");
        return false;
    }
    // The test harness names each thread after its test.
    let name = thread::current().name().expect("the thread of a test").to_owned();
    let mut command = in_namespace();
    command.arg(env::current_exe().unwrap()).args([&name, "--exact", "--include-ignored"]);
    let output = command.env(INSIDE, "1").output().unwrap();
    let [printed, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(output.status.success() && printed.contains(" 1 passed"), "{printed}\n{errors}");
    false
}

/// A host name of 127.0.0.1, for a test in its namespace. Once the value is dropped, lookups get the
/// answer "no such name".
pub struct HostName(NamedTempFile);

impl HostName {
    /// Makes `name` the only entry of the namespace's `/etc/hosts`.
    pub fn publish(name: &str) -> Self {
        assert!(env::var_os(INSIDE).is_some(), "call is_isolated first");
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, format!("127.0.0.1 {name}\n")).unwrap();

        let mut mount = Command::new("mount");
        assert!(mount.arg("--bind").arg(file.path()).arg("/etc/hosts").status().unwrap().success());
        Self(file)
    }
}

impl Drop for HostName {
    fn drop(&mut self) {
        fs::write(&self.0, "").unwrap();
    }
}

fn in_namespace() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "--mount", "sh", "-ec", SETUP]);
    command
}
