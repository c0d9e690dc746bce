//! Logins with the command lines of Strongroom and of Vault.

use std::{
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process::Stdio,
};

use super::*;
use crate::{
    import::harness::OldVault,
    support::{KillOnDrop, binary},
};

const ARGUMENTS: &str = "-method=userpass -path=staff username=ada password=secret";

/// A login in a terminal, which the program `script` provides.
struct Prompt(KillOnDrop, PathBuf);

impl Prompt {
    fn open(program: &Path, flags: &str, server: &TestServer) -> Self {
        let screen = server.folder().join("screen");
        let line = format!("'{}' login -no-store {flags} {ARGUMENTS}", program.display());
        let mut script = Command::new("script");
        script.args(["--quiet", "--return", "--flush", "--command", &line, "/dev/null"]);
        script.env_clear().env("HOME", server.folder()).env("VAULT_ADDR", server.url());
        script.env("PATH", std::env::var_os("PATH").unwrap());
        script.stdin(Stdio::piped()).stdout(File::create(&screen).unwrap());
        Self(KillOnDrop(script.spawn().unwrap()), screen)
    }

    /// Waits until the screen has a text so many times, and returns the screen.
    fn shows(&self, text: &str, times: usize) -> String {
        testkit::poll::retry(|| {
            let screen = fs::read_to_string(&self.1).unwrap();
            if screen.matches(text).count() >= times { Ok(screen) } else { Err(screen) }
        })
    }

    fn enter(&mut self, text: &str) {
        write!(self.0.0.stdin.as_mut().unwrap(), "{text}\r").unwrap();
    }
}

#[tokio::test]
async fn our_login_shows_a_new_key_and_asks_again_after_a_wrong_code() {
    let (server, root) = dev().await;
    let (entity, _) = staff(&root).await;
    let method = method(&root, json!({"enable_self_enrollment": true})).await;
    enforce(&root, "all", &method, json!({"identity_entity_ids": entity})).await;
    let mut prompt = Prompt::open(&binary(), "", &server);
    let screen = prompt.shows("One-time code", 1);
    let url = screen.split_whitespace().find(|it| it.starts_with("otpauth://")).unwrap();
    prompt.enter("1");
    prompt.shows("One-time code", 2);
    prompt.enter(&code(url, 0));
    prompt.shows("token_accessor", 1);

    let flag = format!("-mfa={method}:{}", code(url, 1));
    Prompt::open(&binary(), &flag, &server).shows("token_accessor", 1);
    let screen = Prompt::open(&binary(), "-non-interactive", &server).shows("mfa_request_id", 1);
    assert!(!screen.contains("Success"), "{screen}");
}

#[tokio::test]
async fn a_wrapped_login_asks_for_the_code_or_fails() {
    let (server, root) = dev().await;
    let (entity, _) = staff(&root).await;
    let method = method(&root, json!({"enable_self_enrollment": true})).await;
    enforce(&root, "all", &method, json!({"identity_entity_ids": entity})).await;
    let mut script = Prompt::open(&binary(), "-wrap-ttl=1m -non-interactive", &server);
    assert!(!script.0.0.wait().unwrap().success());
    script.shows("not logged in", 1);
    let mut prompt = Prompt::open(&binary(), "-wrap-ttl=1m", &server);
    let screen = prompt.shows("One-time code", 1);
    let url = screen.split_whitespace().find(|it| it.starts_with("otpauth://")).unwrap();
    prompt.enter(&code(url, 0));
    prompt.shows("wrapped_accessor", 1);
}

#[tokio::test]
async fn the_login_of_vault_asks_for_the_code() {
    let (server, root) = dev().await;
    let user = User::create(&root).await;
    let mut prompt = Prompt::open(&OldVault::program("2.0.1"), "", &server);
    prompt.shows("Enter the passphrase", 1);
    prompt.enter(&user.code(0));
    prompt.shows("token_accessor", 1);
}
