//! Runs a test in a network namespace of its own, where it can use a fixed port such as 80, or
//! drop packets.
//!
//! The namespace has only the loopback interface, so nothing in it reaches another machine.

use std::{env, fs, io::Read, net::TcpListener, process::Command, thread};

use plugin_api::Write;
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

/// Works like [`is_isolated`], for a test with a [`Partition`].
pub fn can_drop_packets() -> bool {
    let probe = "PATH=$PATH:/usr/sbin nft add table ip probe";
    if env::var_os(INSIDE).is_none()
        && !in_namespace().args(["sh", "-c", probe]).status().is_ok_and(|status| status.success())
    {
        crate::skip("needs nftables, and the permission to create a network namespace");
        return false;
    }
    is_isolated()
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

/// A partition that drops the packets to a TCP port, for a test in its namespace. Only packets that
/// open a connection or acknowledge data pass, so that a request gets as far as the kernel.
pub struct Partition {
    port: u16,
}

impl Partition {
    /// Starts to drop packets.
    pub fn start(port: u16) -> Self {
        Self::start_above(port, 0)
    }

    /// Starts to drop only the packets of more than `bytes`, so that a TLS handshake can pass.
    pub fn start_above(port: u16, bytes: usize) -> Self {
        assert!(env::var_os(INSIDE).is_some(), "call can_drop_packets first");
        let packets = format!("tcp dport {port} meta length > {bytes} tcp flags &");
        nft(&format!(
            "table ip partition {{
                chain input {{
                    type filter hook input priority 0
                    {packets} psh != 0 counter drop
                    {packets} (fin | rst) != 0 drop
                }}
            }}"
        ));
        Self { port }
    }

    /// Ends the partition, and waits until the kernel has nothing left to resend. Panics if the
    /// partition has dropped no data.
    pub async fn end(self) {
        let rules = nft("list table ip partition");
        assert!(!rules.contains("counter packets 0 "), "no data was sent:\n{rules}");

        nft("delete table ip partition");
        crate::poll::until_true(|| !self.has_unacknowledged_data()).await;
    }

    fn has_unacknowledged_data(&self) -> bool {
        let remote_port = format!(":{:04X}", self.port);
        let sockets = ["tcp", "tcp6"].map(|it| fs::read_to_string(format!("/proc/net/{it}")));

        sockets.iter().flatten().flat_map(|table| table.lines()).any(|line| {
            let columns: Vec<_> = line.split_whitespace().collect();
            let [_, _, remote, _, queues, ..] = columns.as_slice() else { return false };
            remote.ends_with(&remote_port) && !queues.starts_with("00000000:")
        })
    }
}

/// A TCP service on loopback that never answers.
pub struct SilentService(TcpListener);

impl SilentService {
    /// Listens on a free port.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        Self(listener)
    }

    /// Returns the port of the service.
    pub fn port(&self) -> u16 {
        self.0.local_addr().unwrap().port()
    }

    /// Returns what has arrived on the connections since the last call, and closes them.
    pub fn received(&self) -> String {
        let mut received = Vec::new();
        while let Ok((mut stream, _)) = self.0.accept() {
            stream.set_nonblocking(true).unwrap();
            // The read ends with an error if the connection is still open, or was reset.
            let _ = stream.read_to_end(&mut received);
        }
        String::from_utf8_lossy(&received).into_owned()
    }
}

/// Returns the writes whose late arrival would replace a secret, bring back a revoked token, and
/// delete a new entry.
pub fn one_write_of_each_kind() -> [Write; 3] {
    [
        Write::Put("logical/secret".to_owned(), "old".into()),
        Write::Put("sys/token/id/revoked".to_owned(), "token".into()),
        Write::Delete("logical/new".to_owned()),
    ]
}

/// Runs commands of nftables, and returns their output.
fn nft(commands: &str) -> String {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, format!("{commands}\n")).unwrap();

    let path = format!("{}:/usr/sbin", env::var("PATH").unwrap());
    let output = Command::new("nft").env("PATH", path).arg("-f").arg(file.path()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn in_namespace() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "--mount", "sh", "-ec", SETUP]);
    command
}
