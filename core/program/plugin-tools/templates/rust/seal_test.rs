//! Runs the conformance suite on the seal, with `kms.py` as its KMS and with network faults.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader},
    process::{Child, Command, Stdio},
    sync::Arc,
};

use conformance::{
    Network,
    seal::{Factory, all},
};
use plugin_api::{Error, ErrorKind, Provider, Result, Seal, Settings, async_trait};
use strongroom_plugin_{{name_}}::Plugin;

/// The KMS of the tests. Its process is killed on drop.
struct Kms {
    process: Child,
    /// The host and the port of the KMS.
    address: String,
}

impl Kms {
    /// Starts the KMS on a free port.
    fn start() -> Self {
        let mut command = Command::new("python3");
        command.args(["kms.py", "0"]).stdout(Stdio::piped());
        let mut process = command.spawn().expect("the KMS of the tests needs python3");

        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let (_, address) = line.trim().split_once("http://").expect("kms.py did not start");
        Self { process, address: address.to_owned() }
    }
}

impl Drop for Kms {
    fn drop(&mut self) {
        drop(self.process.kill().and_then(|()| self.process.wait()));
    }
}

async fn open(address: &str, more: Option<(&str, &str)>) -> Result<Arc<dyn Seal>> {
    let url = format!("http://{address}");
    let settings = [("address", url.as_str()), ("token", "development"), ("key_name", "unseal")];
    let settings = settings.into_iter().chain(more);
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));

    let opened = Plugin.open(Settings::new(settings.collect::<BTreeMap<_, _>>())).await?;
    opened.seal.ok_or_else(|| Error::new(ErrorKind::Internal, "the provider has no seal"))
}

#[async_trait]
impl Factory for Kms {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        open(&self.address, None).await
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Seal>>> {
        Some(open(&self.address, Some((name, value))).await)
    }

    fn binds_aad(&self) -> Option<bool> {
        Some(true)
    }

    fn network(&self) -> Option<&dyn Network<dyn Seal>> {
        Some(self)
    }
}

#[async_trait]
impl Network<dyn Seal> for Kms {
    fn upstream(&self) -> String {
        self.address.clone()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Seal>> {
        open(address, None).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn conforms() {
    let report = all(&Kms::start()).await;
    println!("{report}");
    report.assert_ok();
}
