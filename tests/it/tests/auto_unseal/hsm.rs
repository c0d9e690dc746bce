//! Test of a server that unseals itself with an HSM.

use std::{fs, path::Path, process::Command};

use tempfile::TempDir;

use crate::support::{FILE, TestServer, Variables, free_address, one_recovery_key};

const TOKEN: &str = "token of the tests";
pub(super) const PIN: &str = "the-pin-of-the-tests";
/// Variable that tells SoftHSM its configuration file.
const CONFIGURATION: &str = "SOFTHSM2_CONF";

pub(super) fn stanza() -> String {
    let library = testkit::system::softhsm();
    format!(
        "seal \"pkcs11\" {{\n lib = {library:?}\n token_label = {TOKEN:?}\n pin = {PIN:?}\n key_label = \"unseal\"\n}}\n"
    )
}

#[tokio::test]
async fn a_server_unseals_itself_with_an_hsm() {
    let folder = TempDir::new().unwrap();
    let variables = create_token(folder.path());
    let text = format!("{FILE}{}", stanza());
    let mut server = TestServer::launch_at(free_address(), &text, "", variables);
    server.ready().await;
    server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    // SoftHSM writes to its token at each login. A kill at this moment would destroy the token.
    server.restart().await;
    server.active().await;
    assert!(!server.log().contains(PIN));
}

/// Reports whether the last login to the token in a folder had a wrong PIN.
pub(super) fn has_wrong_login(folder: &Path) -> bool {
    /// SoftHSM's attribute with the token's flags, and its type for numbers.
    const FLAGS: [u8; 16] = 0x8000_534b_0000_0000_0000_0002_u128.to_be_bytes();
    const CKF_USER_PIN_COUNT_LOW: u64 = 0x1_0000;

    let token = fs::read_dir(folder.join("tokens")).unwrap().next().unwrap().unwrap().path();
    testkit::poll::retry(|| {
        let object = fs::read(token.join("token.object")).unwrap();
        let flags = object.windows(24).find_map(|it| it.strip_prefix(&FLAGS));
        let flags = flags.ok_or_else(|| "the token has no flags".to_owned())?;
        Ok(u64::from_be_bytes(flags.try_into().unwrap()) & CKF_USER_PIN_COUNT_LOW != 0)
    })
}

/// Creates a SoftHSM token with an AES key. Returns the environment variable that SoftHSM needs.
pub(super) fn create_token(folder: &Path) -> Variables {
    let (file, tokens, key) =
        (folder.join("softhsm2.conf"), folder.join("tokens"), folder.join("key"));
    fs::create_dir(&tokens).unwrap();
    fs::write(&file, format!("directories.tokendir = {}\n", tokens.display())).unwrap();
    fs::write(&key, [7; 32]).unwrap();
    let run = |arguments: &[&str]| {
        let mut command = Command::new("softhsm2-util");
        command
            .env(CONFIGURATION, &file)
            .args(["--module", &testkit::system::softhsm(), "--pin", PIN])
            .args(arguments);
        let output =
            command.output().expect("SoftHSM is missing; install it with: tests/run tools");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    run(&["--init-token", "--free", "--label", TOKEN, "--so-pin", "the-pin-of-the-officer"]);
    let import = ["--aes", "--import", key.to_str().unwrap(), "--token", TOKEN];
    run(&[&import[..], &["--label", "unseal", "--id", "0a"]].concat());
    vec![(CONFIGURATION, file.to_str().unwrap().to_owned())]
}
