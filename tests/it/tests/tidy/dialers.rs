//! Only the crate `dial` looks up host names and opens TCP connections.

use super::{assert_none, files};

/// Calls that bypass the dialer.
const BYPASSES: [&str; 11] = [
    "TcpStream::connect",
    "lookup_host",
    "to_socket_addrs",
    " Client::builder(",
    "reqwest::Client::builder(",
    "reqwest::Client::new(",
    "reqwest::get(",
    ".dns_resolver(",
    ".resolve_to_addrs(",
    ".connect_timeout(",
    ".connect_lazy(",
];

const EXCEPTIONS: [&str; 7] = [
    "core/base/dial/",
    // Resolves the addresses of listeners.
    "core/base/config/src/address.rs",
    // Set and read a timeout in the settings of the AWS SDK, whose requests our client sends.
    "core/clients/cloud/src/aws/chain.rs",
    "core/clients/cloud/src/aws/transport.rs",
    // Finds the address for a one-time password. The program `ssh` connects.
    "core/program/cli/src/commands/ssh/target.rs",
    // Plugin projects do not have the crate `dial`.
    "core/program/plugin-tools/templates/",
    "plugins/examples/",
];

#[test]
fn outgoing_connections_use_the_dialer() {
    let mut complaints = Vec::new();
    for file in files(".rs") {
        if file.is_test() || EXCEPTIONS.iter().any(|path| file.path.starts_with(path)) {
            continue;
        }

        let code = file.text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for call in BYPASSES.iter().filter(|call| code.contains(*call)) {
            complaints.push(format!("{}: use the crate `dial` instead of `{call}`", file.path));
        }
    }
    assert_none(complaints);
}
