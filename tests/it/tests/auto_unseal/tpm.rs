//! Tests of the `pkcs11` seal with tpm2-pkcs11, on a TPM in software.

use std::{
    env::consts::ARCH,
    fs,
    process::{Command, Output, Stdio},
};

use tempfile::TempDir;
use testkit::{poll, process::KillOnDrop, system};

use crate::support::{FILE, TestServer, Variables, binary, free_address, one_recovery_key};

const PIN: &str = "the-pin-of-the-tests";
const TCTI: &str = "tabrmd:bus_type=session";
const BUS_POLICY: &str = r#"<policy context="default">
    <allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy>"#;

/// A TPM with the token of the manual's recipe. All its sockets are in its folder.
struct Tpm {
    /// Stands in for the kernel's resource manager, `/dev/tpmrm0`.
    manager: Option<KillOnDrop>,
    _services: [KillOnDrop; 2],
    folder: TempDir,
}

fn spawn(command: &mut Command) -> KillOnDrop {
    let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    KillOnDrop(child.expect("the TPM's programs are missing; install them with: tests/run full"))
}

impl Tpm {
    fn new() -> Self {
        let folder = TempDir::new().unwrap();
        let path = folder.path().display();

        let swtpm = spawn(
            Command::new("swtpm")
                .args(["socket", "--tpm2", "--flags=not-need-init,startup-clear"])
                .arg(format!("--tpmstate=dir={path}"))
                .arg(format!("--server=type=unixio,path={path}/tpm"))
                .arg(format!("--ctrl=type=unixio,path={path}/tpm.ctrl")),
        );

        let bus =
            format!("<busconfig><listen>unix:path={path}/bus</listen>{BUS_POLICY}</busconfig>");
        fs::write(folder.path().join("bus.conf"), bus).unwrap();
        let bus = spawn(Command::new("dbus-daemon").arg(format!("--config-file={path}/bus.conf")));

        let exists = |name| folder.path().join(name).exists();
        poll::block_until("the sockets", || ["tpm", "tpm.ctrl", "bus"].into_iter().all(exists));

        let mut tpm = Self { manager: None, _services: [swtpm, bus], folder };
        tpm.connect();
        tpm.ptool("init");
        tpm.ptool(&format!("addtoken --pid=1 --label=strongroom --sopin=officer --userpin={PIN}"));
        tpm.add_key("rsa2048", "unseal");
        tpm
    }

    /// Starts the resource manager, and waits until it answers.
    fn connect(&mut self) {
        let tcti = format!("--tcti=swtpm:path={}/tpm", self.folder.path().display());
        let mut manager = Command::new("tpm2-abrmd");
        manager.args(["--session", "--allow-root", &tcti]).envs(self.variables());
        self.manager = Some(spawn(&mut manager));

        poll::block_until("the resource manager", || self.tool("getcap commands").status.success());
    }

    fn variables(&self) -> Variables {
        let path = self.folder.path().display();
        vec![
            ("DBUS_SESSION_BUS_ADDRESS", format!("unix:path={path}/bus")),
            ("LD_LIBRARY_PATH", system::file(&format!("/usr/lib/{ARCH}-linux-gnu"))),
            ("TPM2TOOLS_TCTI", TCTI.to_owned()),
            ("TPM2_PKCS11_TCTI", TCTI.to_owned()),
            ("TPM2_PKCS11_BACKEND", "esysdb".to_owned()),
            ("TPM2_PKCS11_STORE", path.to_string()),
        ]
    }

    fn run(&self, program: &str, arguments: &str) -> Output {
        Command::new(program).args(arguments.split(' ')).envs(self.variables()).output().unwrap()
    }

    fn tool(&self, arguments: &str) -> Output {
        self.run(&system::file("/usr/bin/tpm2"), arguments)
    }

    fn ptool(&self, arguments: &str) {
        let output = self.run("tpm2_ptool", arguments);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    fn add_key(&self, algorithm: &str, label: &str) {
        let key = format!("--algorithm={algorithm} --key-label={label}");
        self.ptool(&format!("addkey --label=strongroom --userpin={PIN} {key}"));
    }

    fn wrong_logins(&self) -> String {
        let output = String::from_utf8(self.tool("getcap properties-variable").stdout).unwrap();
        let count = output.lines().find_map(|it| it.strip_prefix("TPM2_PT_LOCKOUT_COUNTER: "));
        count.unwrap().to_owned()
    }

    /// Runs the first case of the conformance suite with these settings, and returns the report.
    fn conformance(&self, settings: &str) -> String {
        let config = self.folder.path().join("test.hcl");
        fs::write(&config, format!("storage \"inmem\" {{}}\n{}", stanza(PIN, settings))).unwrap();

        let arguments = format!("plugin test -only=K01 -config={} pkcs11", config.display());
        String::from_utf8(self.run(binary().to_str().unwrap(), &arguments).stdout).unwrap()
    }
}

fn stanza(pin: &str, settings: &str) -> String {
    let library = system::file(&format!("/usr/lib/{ARCH}-linux-gnu/libtpm2_pkcs11.so.1"));
    format!(
        "seal \"pkcs11\" {{\n lib = {library:?}\n token_label = \"strongroom\"\n pin = {pin:?}\n{settings}\n}}\n"
    )
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_server_unseals_itself_with_a_tpm() {
    let mut tpm = Tpm::new();
    let pin = tpm.folder.path().join("pin");
    fs::write(&pin, PIN).unwrap();
    let seal = stanza(&format!("file://{}", pin.display()), "key_label = \"unseal\"");

    let config = format!("{FILE}{seal}");
    let mut server = TestServer::launch_at(free_address(), &config, "", tpm.variables());
    server.ready().await;
    server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;

    // The TPM appears after the start of the server.
    server.stop();
    tpm.manager = None;
    server.start_again().await;
    server.logged("can open the HSM or TPM").await;
    tpm.connect();
    server.active().await;

    // A wrong PIN costs one of the TPM's three attempts.
    server.stop();
    fs::write(&pin, "a-wrong-pin").unwrap();
    server.start_again().await;
    server.logged("auto unseal failed: ").await;
    fs::write(&pin, PIN).unwrap();
    server.active().await;
    assert_eq!(tpm.wrong_logins(), "0x1");

    // The server unseals itself after the end of a lockout.
    server.stop();
    for _ in 0..2 {
        tpm.run("tpm2_ptool", "verify --label=strongroom --userpin=wrong");
    }
    server.start_again().await;
    server.logged("clear the lockout of a TPM").await;
    assert!(tpm.tool("dictionarylockout --clear-lockout").status.success());
    server.active().await;
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_limits_of_a_tpm_are_no_outage() {
    let tpm = Tpm::new();

    // The case also wraps a secret that is too long for the key.
    let report = tpm.conformance("key_label = \"unseal\"\ndisable_software_encryption = true");
    assert!(report.contains("K01 pass"), "{report}");

    tpm.add_key("aes256", "aes");
    let report = tpm.conformance("key_label = \"aes\"");
    assert!(report.contains("use an RSA key instead"), "{report}");
}
