//! Restarts `operator diagnose` with the user and the environment of the package's systemd unit, so
//! that its checks see what the server sees.

use std::{env, os::unix::process::CommandExt, path::Path, process::Command};

use terminal::{node_file::NodeFile, out, pairs};

use crate::commands::kv::dotenv;

const CONFIGURATION: &str = "/etc/strongroom";
const VARIABLES: &str = "/etc/strongroom/strongroom.env";
const USER: &str = "strongroom";
const HOME: &str = "/var/lib/strongroom";
/// The variables that choose the node and the form of the output.
const KEPT: [&str; 8] = [
    "PATH",
    "TERM",
    "NO_COLOR",
    "STRONGROOM_CLI_NO_COLOR",
    "STRONGROOM_FORMAT",
    "STRONGROOM_NODE_FILE",
    "VAULT_CLI_NO_COLOR",
    "VAULT_FORMAT",
];

/// Replaces this process with one that runs as the server's user, if root runs it for the package's
/// node. Otherwise, or if that fails, the function returns.
///
/// Root can open files that the server cannot, so checks as root would prove nothing.
pub(super) fn switch(node: &NodeFile, ca_file: Option<&str>) {
    if node.config != Path::new(CONFIGURATION) || !rustix::process::geteuid().is_root() {
        return;
    }

    let Ok(program) = env::current_exe() else { return };
    let mut command = Command::new("/usr/bin/setpriv");
    command.args(["--reuid", USER, "--regid", USER, "--init-groups", "--"]);
    command.arg(program).args(env::args_os().skip(1)).current_dir(HOME);
    // The new process has another working directory. The last `-ca-cert` counts, so this absolute
    // path replaces a relative one.
    if let Some(file) = ca_file.and_then(|file| std::path::absolute(file).ok()) {
        command.arg("-ca-cert").arg(file);
    }

    // With the credentials in root's shell, a check could pass that fails under the unit.
    let kept = KEPT.iter().filter_map(|name| Some((name, env::var_os(name)?)));
    command.env_clear().envs(kept).env("HOME", HOME);

    if Path::new(VARIABLES).exists() {
        match pairs::read_file(VARIABLES).and_then(|text| dotenv::parse(&text)) {
            Ok(file) => {
                command.envs(file.data.iter().filter_map(|(name, it)| Some((name, it.as_str()?))));
            }
            Err(problem) => out::warning(&format!("The checks run without {VARIABLES}: {problem}")),
        }
    }

    let error = command.exec();
    out::warning(&format!("The checks run as root, because setpriv does not start: {error}"));
}
