//! Tests of the engine `ssh` with the real `sshd`, `ssh` and `vault ssh`.

mod command;

use std::{
    env, fs,
    path::PathBuf,
    process::{Command, Output, Stdio},
};

use client::Client;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::{
    page::Page,
    support::{TestServer, create_token},
};

const PAGE: &str = "docs/secrets/ssh.md";

/// A server, and in its folder a host that `ssh` reaches under every name.
struct Host {
    server: TestServer,
    root: Client,
    programs: PathBuf,
}

impl Host {
    async fn start() -> Option<Self> {
        if !testkit::sshd::can_run() {
            testkit::skip("needs the permission to create a user namespace");
            return None;
        }
        let (server, root) = TestServer::dev().await;
        let programs = testkit::sshd::install(server.folder());
        Some(Self { server, root, programs })
    }

    /// Returns the shell commands that enter the folder of the host.
    fn setup(&self) -> String {
        let (folder, programs) = (self.server.folder().display(), self.programs.display());
        format!("cd {folder}; export HOME={folder} PATH={programs}:$PATH; ")
    }

    fn run(&self, line: &str) -> Output {
        let mut shell = Command::new("bash");
        shell.args(["-e", "-c", &(self.setup() + line)]).stdin(Stdio::null());
        shell.env_clear().env("PATH", env::var_os("PATH").unwrap());
        shell.env("VAULT_ADDR", self.server.url()).env("VAULT_TOKEN", "root").output().unwrap()
    }

    #[track_caller]
    fn prints(&self, line: &str, expected: &str) {
        let output = self.run(line);
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && printed.contains(expected), "{line}: {output:?}");
    }

    #[track_caller]
    fn refuses(&self, line: &str, reason: &str) {
        let output = self.run(line);
        let logged = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && logged.contains(reason), "{line}: {output:?}");
    }

    async fn write(&self, path: &str, body: Value) -> Value {
        self.root.write(path, &body).await.unwrap().data().cloned().unwrap_or_default()
    }

    fn save(&self, name: &str, text: &Value) {
        fs::write(self.server.folder().join(name), text.as_str().unwrap()).unwrap();
    }
}

#[tokio::test]
async fn the_manual_leads_to_a_login() {
    let Some(host) = Host::start().await else { return };
    let (first, trust) = ("strongroom secrets enable ssh", "echo \"@cert-authority");
    host.save(".vault-token", &json!("root"));
    let page = Page::read(PAGE).replace(first, &(host.setup() + first));
    // From this step on, only its certificate makes the host known.
    let page = page.replace(trust, &format!("rm pinned_hosts; {trust}"));
    let steps = [page.steps("Sign a user's SSH key"), page.steps("Sign host keys")].concat();
    crate::page::run(&steps, &host.server);
    host.refuses("ssh -i id_ed25519 admin@web.example.com true", "not a listed principal");
    host.refuses("ssh -i id_ed25519 deploy@db.example.com true", "Host key verification failed");
}

#[tokio::test]
async fn a_script_with_extensions_as_a_list_of_maps_leads_to_a_login() {
    let Some(host) = Host::start().await else { return };
    let script = r#"
        vault secrets enable -path=signer ssh
        vault write -field=public_key signer/config/ca generate_signing_key=true key_type=ec > ca.pub
        echo '{
          "key_type": "ca", "allow_user_certificates": true, "allowed_users": "*", "ttl": "30m0s",
          "default_user": "deploy", "allowed_extensions": "permit-pty,permit-port-forwarding",
          "default_extensions": [{"permit-pty": ""}, {"permit-port-forwarding": ""}]
        }' | vault write signer/roles/staff -
        ssh-keygen -q -t ed25519 -N '' -f key
        vault write -field=signed_key signer/sign/staff public_key=@key.pub > key-cert.pub
        ssh -i key deploy@host.test 'echo I am $USER'"#;
    host.prints(script, "I am deploy");
    let extensions = "Extensions: permit-port-forwarding permit-pty\n";
    host.prints("ssh-keygen -L -f key-cert.pub | xargs", extensions);
}

#[tokio::test]
async fn sshd_accepts_each_type_of_key_and_obeys_the_role() {
    let Some(host) = Host::start().await else { return };
    host.write("sys/mounts/ssh", json!({"type": "ssh"})).await;
    let role = json!({
        "key_type": "ca", "allow_user_certificates": true, "allowed_users": "deploy",
        "default_user": "deploy", "default_critical_options": {"force-command": "echo forced"},
    });
    host.write("ssh/roles/r", role).await;
    let login = "chmod 600 key; ssh -i key deploy@host.test echo free";
    for (key_type, key_bits) in [("rsa", 2048), ("ec", 384), ("ed25519", 0)] {
        let key = json!({"key_type": key_type, "key_bits": key_bits, "set_default": true});
        let issuer = host.write("ssh/issuers/import", key).await;
        let key = json!({"key_type": key_type, "key_bits": key_bits});
        let issued = host.write("ssh/issue/r", key).await;
        host.save("key", &issued["private_key"]);
        host.save("key-cert.pub", &issued["signed_key"]);
        host.refuses(login, "Permission denied");
        host.save("ca.pub", &issuer["public_key"]);
        host.prints(login, "forced");
    }

    // This policy keeps the forced command, because the options of a request replace the defaults.
    let policy = r#"path "ssh/issue/r" {
        capabilities = ["update"]
        denied_parameters = { critical_options = [] }
    }"#;
    host.write("sys/policies/acl/forced", json!({"policy": policy})).await;
    let token = create_token(&host.root, json!({"policies": ["forced"]})).await;
    let (user, mut body) = (host.server.client(Some(&token)), json!({"key_type": "ed25519"}));
    user.write("ssh/issue/r", &body).await.unwrap();
    body["critical_options"] = json!({"verify-required": ""});
    let refused = user.write("ssh/issue/r", &body).await;
    assert!(refused.is_err_and(|error| error.status().is_some_and(|status| status == 403)));
}

#[tokio::test]
async fn the_command_line_of_vault_logs_in_and_gets_passwords() {
    let Some(host) = Host::start().await else { return };
    host.write("sys/mounts/ssh", json!({"type": "ssh"})).await;
    let issuer = host.write("ssh/config/ca", json!({"key_type": "ec"})).await;
    host.save("ca.pub", &issuer["public_key"]);
    let role = json!({
        "key_type": "ca", "allow_user_certificates": true, "allowed_users": "deploy",
        "allowed_extensions": "*",
    });
    host.write("ssh/roles/ca", role).await;
    let line = "ssh-keygen -q -t ed25519 -N '' -f key; vault ssh -mode=ca -role=ca \
                -public-key-path=key.pub -private-key-path=key deploy@127.0.0.1 'echo I am $USER'";
    host.prints(line, "I am deploy");

    let role = json!({"key_type": "otp", "default_user": "deploy", "cidr_list": "127.0.0.0/8"});
    host.write("ssh/roles/otp", role).await;
    let created = host.run("vault ssh -mode=otp -role=otp -no-exec -field=key deploy@127.0.0.1");
    let body = json!({"otp": String::from_utf8_lossy(&created.stdout).trim()});
    let helper = host.server.client(None);
    let replies = join_all((0..8).map(|_| helper.write("ssh/verify", &body))).await;
    let accepted: Vec<_> = replies.iter().flatten().filter_map(|reply| reply.data()).collect();
    let login = json!({"username": "deploy", "ip": "127.0.0.1", "role_name": "otp"});
    assert_eq!(accepted, [&login], "{created:?}");
}
