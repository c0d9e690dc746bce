//! Runs a real OpenSSH server for each connection of the client `ssh`, without a network.
//!
//! The client starts the server as its `ProxyCommand`, whichever host it is given.

use std::{
    env, fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

/// Writes the files of a server and of a client to `folder`. Returns a folder for the start of
/// `PATH`, whose program `ssh` reaches only this server.
///
/// | file | content |
/// |---|---|
/// | `ca.pub` | authorities that the server trusts; the test writes it |
/// | `ssh_host_ed25519_key` | key of the server; its certificate is `…-cert.pub`, if that exists |
/// | `pinned_hosts` | makes the client trust this key for all hosts |
/// | `.ssh/known_hosts` | further keys and authorities that the client trusts |
///
/// The server has the users `deploy` and `admin`, and accepts only certificates.
pub fn install(folder: &Path) -> PathBuf {
    let (home, programs) = (folder.display(), folder.join("bin"));
    let write = |name: &str, text: String| fs::write(folder.join(name), text).unwrap();
    let key = format!("{home}/ssh_host_ed25519_key");
    let arguments = ["-q", "-t", "ed25519", "-N", "", "-f", &key];
    assert!(Command::new("ssh-keygen").args(arguments).status().unwrap().success());
    write("pinned_hosts", format!("* {}", fs::read_to_string(format!("{key}.pub")).unwrap()));
    let accounts = ["deploy", "admin"].map(|name| format!("{name}:x:1000:1000::{home}:/bin/sh\n"));
    write("passwd", accounts.concat());
    write("group", "users:x:1000:\n".to_owned());
    let config = format!(
        "HostKey {key}\nHostCertificate {key}-cert.pub\nTrustedUserCAKeys {home}/ca.pub\n\
         AuthorizedKeysFile none\nAuthenticationMethods publickey\nLoginGraceTime 0\n"
    );
    write("sshd_config", config);
    // As root, sshd would need a system account and a folder in /run.
    let server = format!(
        "env NSS_WRAPPER_PASSWD={home}/passwd NSS_WRAPPER_GROUP={home}/group \
         unshare --map-user=1000 --map-group=1000 {} -i -e -f {home}/sshd_config",
        find("sshd").display()
    );
    let client = format!(
        "#!/bin/sh\nexec {} -F /dev/null -o 'ProxyCommand={server}' -o BatchMode=yes \
         -o IdentitiesOnly=yes -o IdentityAgent=none -o StrictHostKeyChecking=yes \
         -o UpdateHostKeys=no -o GlobalKnownHostsFile={home}/pinned_hosts \
         -o UserKnownHostsFile={home}/.ssh/known_hosts \"$@\"\n",
        find("ssh").display()
    );
    fs::create_dir(folder.join(".ssh")).unwrap();
    fs::create_dir(&programs).unwrap();
    // A file that this process writes may still be open in a forked child when it is executed.
    write("ssh.sh", client);
    let copied = Command::new("cp").arg(folder.join("ssh.sh")).arg(programs.join("ssh")).status();
    assert!(copied.unwrap().success());
    fs::set_permissions(programs.join("ssh"), fs::Permissions::from_mode(0o755)).unwrap();
    programs
}

/// Reports whether this process may create the user namespace in which `sshd` runs.
pub fn can_run() -> bool {
    let mut unshare = Command::new("unshare");
    unshare.args(["--map-user=1000", "--map-group=1000", "true"]);
    unshare.status().is_ok_and(|status| status.success())
}

fn find(program: &str) -> PathBuf {
    let path = env::var_os("PATH").unwrap();
    let found = env::split_paths(&path).map(|folder| folder.join(program)).find(|it| it.exists());
    found.expect("`tests/run tools` installs ssh and sshd")
}
