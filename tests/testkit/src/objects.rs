//! Runs an object storage on loopback: SeaweedFS, MinIO or Ceph for S3, Azurite for Azure Blob
//! Storage, or a double of GCS. The programs in `tests/testkit/objects` belong to this module.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write,
    net::{TcpListener, TcpStream},
    process::{Child, Command, Output, Stdio},
    sync::OnceLock,
};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    emulation::{Emulation, python},
    repository,
};

/// The empty bucket or container that each service has.
pub const BUCKET: &str = "strongroom";
/// ID of the access key for S3.
pub const ACCESS_KEY: &str = "test-access-key";
/// Secret of the access key for S3.
pub const SECRET_KEY: &str = "test-secret-key-4f1c";
/// Storage account in Azurite.
pub const ACCOUNT: &str = "testaccount";
/// Key of the storage account.
pub const ACCOUNT_KEY: &str = "dGVzdC1hY2NvdW50LWtleS05YjNl";
/// Service account that the double of GCS accepts.
pub const EMAIL: &str = "server@test.invalid";
/// Access token that the double of GCS accepts.
pub const TOKEN: &str = "test-token-7d2a";

const WEED_PORTS: [&str; 8] = [
    "s3.port",
    "s3.port.grpc",
    "master.port",
    "master.port.grpc",
    "volume.port",
    "volume.port.grpc",
    "filer.port",
    "filer.port.grpc",
];
const WEED_FLAGS: &str = "server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
    -s3 -s3.config=s3.json -s3.port.iceberg=0 -filer.localSocket=filer.sock \
    -s3.localSocket=s3.sock -volume.max=1000 -master.volumeSizeLimitMB=1024 -volume.minFreeSpace=0 \
    -master.peers=none";
const AZURITE_FLAGS: &str = "--blobHost 127.0.0.1 --inMemoryPersistence --disableTelemetry \
    --skipApiVersionCheck --silent --blobKeepAliveTimeout 60";

/// The API of an object storage.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Cloud {
    /// Amazon S3.
    S3,
    /// Azure Blob Storage.
    Azure,
    /// Google Cloud Storage.
    Gcs,
}

impl Cloud {
    /// Returns the label of the storage stanza.
    pub fn provider(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Azure => "azure",
            Self::Gcs => "gcs",
        }
    }
}

/// The program behind a [`Service`].
#[derive(Clone, Copy, Eq, PartialEq)]
enum Software {
    SeaweedFs,
    Minio,
    Ceph,
    Azurite,
}

/// An object storage. It ends on drop, or with the thread that has started it.
pub struct Service {
    cloud: Cloud,
    address: String,
    program: Option<Program>,
    _double: Option<Emulation>,
}

struct Program {
    process: Child,
    ports: [u16; WEED_PORTS.len()],
    folder: TempDir,
}

impl Service {
    /// Starts the service, and creates [`BUCKET`].
    pub fn start(cloud: Cloud) -> Self {
        Self::launch(cloud).warmed_up()
    }

    /// Starts MinIO, and creates [`BUCKET`] with versioning. Only slow tests have this program.
    pub fn minio() -> Self {
        let service = Self::launch_program(Cloud::S3, Software::Minio);
        service.enable_versioning(BUCKET);
        service
    }

    /// Starts Ceph with radosgw, and creates [`BUCKET`]. Only slow tests have these programs.
    pub fn ceph() -> Self {
        Self::launch_program(Cloud::S3, Software::Ceph)
    }

    /// Starts two services, which warm up at the same time.
    pub fn start_two(cloud: Cloud) -> [Self; 2] {
        [cloud; 2].map(Self::launch).map(Self::warmed_up)
    }

    fn launch(cloud: Cloud) -> Self {
        if cloud == Cloud::Gcs {
            let double = Emulation::start("tests/testkit/objects/gcs.py", &[EMAIL, TOKEN]);
            let service =
                Self { cloud, address: double.address(), program: None, _double: Some(double) };
            service.create_bucket(BUCKET);
            return service;
        }

        let software = if cloud == Cloud::S3 { Software::SeaweedFs } else { Software::Azurite };
        Self::launch_program(cloud, software)
    }

    fn launch_program(cloud: Cloud, software: Software) -> Self {
        let mut log = String::new();
        // Another process may take a port between its choice and the start of the program.
        for _ in 0..3 {
            let program = Program::launch(software);
            let address = format!("127.0.0.1:{}", program.ports[0]);
            let mut service = Self { cloud, address, program: Some(program), _double: None };
            match service.wait_for_bucket() {
                Ok(()) => return service,
                Err(text) => log = text,
            }
        }
        unreachable!("the service ended; `tests/run tools` installs its program:\n{log}")
    }

    /// SeaweedFS 4.18 holds its second write until it has run for 15 s. A lease would run out.
    fn warmed_up(self) -> Self {
        if self.cloud == Cloud::S3 {
            self.create_bucket("warm-up");
            self.put("warm-up", "first", b"1");
            self.put("warm-up", "second", b"2");
        }
        self
    }

    /// Fails with the log of the program if it ends.
    fn wait_for_bucket(&mut self) -> Result<(), String> {
        crate::poll::retry(|| {
            let program = self.program.as_mut().unwrap();
            let log = fs::read_to_string(program.folder.path().join("log")).unwrap();
            if program.process.try_wait().unwrap().is_some() {
                return Ok(Err(log));
            }
            let is_ready = TcpStream::connect(&self.address).is_ok()
                && self.client(&["create", BUCKET], &[]).status.success();
            if is_ready { Ok(Ok(())) } else { Err(format!("the service does not answer:\n{log}")) }
        })
    }

    /// Returns the address of the service, as `host:port`.
    pub fn address(&self) -> String {
        self.address.clone()
    }

    /// Creates a bucket or container.
    pub fn create_bucket(&self, name: &str) {
        succeeded(self.client(&["create", name], &[]));
    }

    /// Turns on versioning for a bucket of S3.
    pub fn enable_versioning(&self, bucket: &str) {
        succeeded(self.client(&["version", bucket], &[]));
    }

    /// Returns the number of versions and delete markers of an object in S3, up to 1,000.
    pub fn count_versions(&self, bucket: &str, name: &str) -> usize {
        let text = String::from_utf8(succeeded(self.client(&["count", bucket, name], &[])));
        text.unwrap().trim().parse().unwrap()
    }

    /// Creates a bucket with Object Lock and a default retention, in MinIO or Ceph.
    pub fn create_locked_bucket(&self, name: &str) {
        succeeded(self.client(&["lock", name], &[]));
    }

    /// Returns the settings of a storage in a bucket, with the endpoint and the credentials.
    pub fn settings(&self, bucket: &str) -> BTreeMap<String, String> {
        self.settings_at(&self.address, bucket)
    }

    /// Returns the [`settings`](Self::settings) for another address, such as that of a proxy.
    pub fn settings_at(&self, address: &str, bucket: &str) -> BTreeMap<String, String> {
        let (endpoint, account) =
            (format!("http://{address}"), format!("http://{address}/{ACCOUNT}"));
        let credentials =
            if self.cloud == Cloud::Gcs { service_account_json() } else { String::new() };
        let pairs: &[(&str, &str)] = match self.cloud {
            Cloud::S3 => &[
                ("bucket", bucket),
                ("endpoint", &endpoint),
                ("region", "us-east-1"),
                ("s3_force_path_style", "true"),
                ("access_key", ACCESS_KEY),
                ("secret_key", SECRET_KEY),
            ],
            Cloud::Azure => &[
                ("container", bucket),
                ("endpoint", &account),
                ("accountName", ACCOUNT),
                ("accountKey", ACCOUNT_KEY),
            ],
            Cloud::Gcs => {
                &[("bucket", bucket), ("endpoint", &endpoint), ("credentials", &credentials)]
            }
        };
        pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// Returns the [`settings`](Self::settings) as the lines of a stanza.
    pub fn stanza(&self, bucket: &str) -> String {
        let line = |(name, value): (String, String)| format!("{name} = {value:?}\n");
        self.settings(bucket).into_iter().map(line).collect()
    }

    /// Returns the names of all objects in a bucket, sorted.
    pub fn names(&self, bucket: &str) -> Vec<String> {
        let text = String::from_utf8(succeeded(self.client(&["names", bucket], &[]))).unwrap();
        let mut names: Vec<String> = text.split_terminator('\0').map(String::from).collect();
        names.sort();
        names
    }

    /// Returns the content of an object.
    pub fn get(&self, bucket: &str, name: &str) -> Option<Vec<u8>> {
        let output = self.client(&["get", bucket, name], &[]);
        (output.status.code() != Some(3)).then(|| succeeded(output))
    }

    /// Writes an object.
    pub fn put(&self, bucket: &str, name: &str, content: &[u8]) {
        succeeded(self.client(&["put", bucket, name], content));
    }

    /// Replaces the faults of the double of GCS. `gcs.py` describes them.
    pub fn set_faults(&self, faults: &Value) {
        self.put("control", "faults", faults.to_string().as_bytes());
    }

    fn client(&self, arguments: &[&str], input: &[u8]) -> Output {
        let login = match self.cloud {
            Cloud::S3 => [ACCESS_KEY, SECRET_KEY],
            Cloud::Azure => [ACCOUNT, ACCOUNT_KEY],
            Cloud::Gcs => [EMAIL, TOKEN],
        };
        let mut command = Command::new(python());
        command.arg(repository().join("tests/testkit/objects/client.py"));
        command.args([self.cloud.provider(), &self.address]).args(login).args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = command.spawn().unwrap();
        process.stdin.take().unwrap().write_all(input).unwrap();
        process.wait_with_output().unwrap()
    }
}

fn succeeded(output: Output) -> Vec<u8> {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

impl Program {
    fn launch(software: Software) -> Self {
        let folder = TempDir::new().unwrap();
        let listeners = WEED_PORTS.map(|_| TcpListener::bind("127.0.0.1:0").unwrap());
        let ports = listeners.map(|it| it.local_addr().unwrap().port());
        let mut command = Command::new("setpriv");
        command.arg("--pdeathsig=KILL").current_dir(&folder).env_clear();
        command.env("PATH", std::env::var_os("PATH").unwrap()).env("HOME", folder.path());
        match software {
            Software::SeaweedFs => {
                let identities = json!({"identities": [{
                    "name": "test",
                    "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}],
                    "actions": ["Admin", "Read", "Write", "List"],
                }]});
                fs::write(folder.path().join("s3.json"), identities.to_string()).unwrap();
                command.arg("weed").args(WEED_FLAGS.split_whitespace()).env("GOGC", "400");
                command.args(
                    WEED_PORTS.iter().zip(ports).map(|(flag, port)| format!("-{flag}={port}")),
                );
                // By default, a part of a name between two slashes has at most 255 bytes.
                command.env("WEED_FILER_OPTIONS_MAX_FILE_NAME_LENGTH", "1024");
                command.env("WEED_MASTER_VOLUME_GROWTH_COPY_1", "1");
            }
            Software::Azurite => {
                command
                    .arg("azurite-blob")
                    .args(AZURITE_FLAGS.split_whitespace())
                    .arg("--blobPort");
                command.arg(ports[0].to_string());
                command.env("AZURITE_ACCOUNTS", format!("{ACCOUNT}:{ACCOUNT_KEY}"));
            }
            Software::Minio => {
                command.args(["minio", "server", "data", "--address"]);
                command.arg(format!("127.0.0.1:{}", ports[0]));
                command.env("MINIO_ROOT_USER", ACCESS_KEY).env("MINIO_ROOT_PASSWORD", SECRET_KEY);
                command.env("MINIO_BROWSER", "off").env("MINIO_UPDATE", "off");
            }
            Software::Ceph => {
                command.arg(repository().join("tests/testkit/objects/ceph.sh"));
                command.args([ports[0].to_string(), ports[1].to_string()]);
                command.args([ACCESS_KEY, SECRET_KEY]);
            }
        }
        let log = File::create(folder.path().join("log")).unwrap();
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        Self { process: command.spawn().unwrap(), ports, folder }
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        // SeaweedFS has no flag for these sockets.
        let [_, s3, _, master, _, volume, _, filer] = self.ports;
        for (part, port) in [("s3", s3), ("master", master), ("volume", volume), ("filer", filer)] {
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{part}-grpc-{port}.sock"));
        }
    }
}

/// Returns the key file of the service account [`EMAIL`].
pub fn service_account_json() -> String {
    static KEY: OnceLock<String> = OnceLock::new();
    let key = KEY.get_or_init(|| {
        let arguments = ["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"];
        let output = Command::new("openssl").args(arguments).output().unwrap();
        String::from_utf8(succeeded(output)).unwrap()
    });
    let file = json!({
        "type": "service_account",
        "client_email": EMAIL,
        "private_key_id": "1",
        "private_key": key,
    });
    file.to_string()
}
