//! Tests of upload methods and stored credentials, with the mock registry in `hosted.py`.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    process::{Command, Stdio},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::component;
use crate::{
    plugin::projects::{CommandOutput, Projects},
    support::KillOnDrop,
};

/// The password of the user `author`, and also a valid identity token.
const SECRET: &str = "good+secret=";

struct Hosted {
    _process: KillOnDrop,
    address: String,
    projects: Projects,
}

impl Hosted {
    fn start() -> Self {
        let mut command = Command::new("python3");
        command.args(["-c", include_str!("hosted.py")]).stdout(Stdio::piped());
        let mut process = KillOnDrop(command.spawn().unwrap());
        let mut lines = BufReader::new(process.0.stdout.take().unwrap()).lines();
        let address = lines.next().unwrap().unwrap();
        Self { _process: process, address, projects: Projects::new() }
    }

    /// Runs a command with Docker's configuration as a Windows editor saves it. `HOST` stands for
    /// the registry.
    fn run(&self, line: &str, config: &Value) -> CommandOutput {
        let text = format!("\u{feff}{config:#}\n").replace('\n', "\r\n");
        fs::write(self.projects.path("config.json"), text.replace("HOST", &self.address)).unwrap();
        let folder = self.projects.path(".");
        let output = self.projects.run(&line.replace("HOST", &self.address), |command| {
            command.env_clear().env("DOCKER_CONFIG", &folder).env("PATH", &folder);
        });
        assert!(!output.err.contains("+secret"), "{}", output.err);
        output
    }

    fn push(&self, name: &str, config: &Value) -> CommandOutput {
        self.run(&format!("push -plain-http -format=json {} HOST/{name}:1", component()), config)
    }

    /// Publishes a plugin, and returns the command that installs it.
    fn publish(&self, name: &str) -> String {
        let pushed = self.push(name, &identity(SECRET)).exits(0);
        let pushed: Value = serde_json::from_str(&pushed.out).unwrap();
        format!("install -plain-http {}", pushed["reference"].as_str().unwrap())
    }

    /// Installs a credential helper that knows only this registry.
    fn add_helper(&self, name: &str, user: &str) {
        let (answer, address) = (json!({"Username": user, "Secret": SECRET}), &self.address);
        let script = format!(
            "#!/bin/sh\nread -r host\n[ \"$1 $host\" = 'get {address}' ] && echo '{answer}'\n"
        );
        fs::write(self.projects.path("script"), script).unwrap();
        // A child writes the program, because Linux does not run a file that is open for writing.
        self.projects.shell(".", &format!("install script docker-credential-{name}")).exits(0);
    }
}

/// Returns the configuration that `docker login` writes for an identity token.
fn identity(token: &str) -> Value {
    json!({"auths": {"HOST": {"auth": STANDARD.encode("author:"), "identitytoken": token}}})
}

#[test]
fn a_push_uses_the_upload_method_that_the_registry_accepts() {
    for name in ["monolithic", "chunked"] {
        let registry = Hosted::start();
        registry.run(&registry.publish(name), &identity(SECRET)).exits(0);
    }
    Hosted::start().push("full", &identity(SECRET)).exits(1).prints(&["413", "size limit"]);
}

#[test]
fn the_credentials_of_docker_are_found() {
    let registry = Hosted::start();
    registry.add_helper("token", "<token>");
    registry.add_helper("password", "author");
    let (auth, stale) = (STANDARD.encode(format!("author:{SECRET}\n")), "old+secret");
    for config in [
        json!({"credsStore": "token", "auths": {"HOST": {}}}),
        json!({"credsStore": "missing", "credHelpers": {"HOST": "password"}}),
        json!({"credsStore": "missing", "auths": {"https://HOST/v2/": {"IdentityToken": SECRET}}}),
        json!({"auths": {"HOST": {"auth": format!("{auth}\n"), "identitytoken": stale}}}),
        json!({"auths": {"HOST": {"username": "author", "password": SECRET}}}),
    ] {
        let pushed = registry.push("store", &config);
        assert_eq!(pushed.code, 0, "{config}: {}", pushed.err);
    }
    for (config, cause) in [
        (identity(stale), "may have expired"),
        (json!({"credsStore": "missing"}), "docker-credential-missing returned no login"),
        (json!({"auths": {"HOST0": {"auth": auth}}, "credHelpers": {"HOST0": "token"}}), "401"),
        (json!({"auths": {"HOST": {"auth": stale}}}), "is not USER:PASSWORD"),
    ] {
        registry.push("store", &config).exits(1).prints(&[cause, "docker login"]);
    }
}

#[test]
fn an_expired_login_installs_only_public_plugins() {
    let (registry, expired) = (Hosted::start(), identity("old+secret"));
    let install = registry.publish("public");
    registry.run(&install, &expired).exits(0);
    registry.run(&install.replace("public", "store"), &expired).exits(1).prints(&["expired"]);
}
