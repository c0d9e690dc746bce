//! Starts the emulation of AWS, and opens the provider.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
    time::Duration,
};

use aws_sdk_kms::Client;
use cloud::{Http, Variables};
use plugin_api::{Op, Provider, Result, Seal, Settings};
use seal_awskms::AwsKmsProvider;
use testkit::{emulation::Emulation, log};
use tracing_subscriber::filter::LevelFilter;

/// AWS access key of the tests. The emulation accepts all keys.
pub(crate) const KEY: [(&str, &str); 2] =
    [("access_key", "AKIATEST"), ("secret_key", "the-secret-key-of-the-tests")];
/// ARN of the emulated KMS key with fixed material, which unwraps the recorded test secrets.
pub(crate) const GOLDEN_KEY: &str =
    "arn:aws:kms:us-east-1:123456789012:key/0f1e2d3c-4b5a-4968-8776-655443322110";

/// The AWS emulation that the tests share. It does not throttle, because the server does the retries.
pub(crate) static AWS: LazyLock<Aws> =
    LazyLock::new(|| Aws(Emulation::start("plugins/seal-awskms/tests/aws.py", &["--ideal"])));

/// An emulation of AWS.
pub(crate) struct Aws(Emulation);

impl Aws {
    pub(crate) fn host(&self) -> String {
        self.0.address()
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.host())
    }

    /// Returns a KMS client with which tests prepare keys in the AWS emulation.
    pub(crate) async fn client(&self) -> Client {
        let [(_, id), (_, secret)] = KEY;
        let variables = [
            ("AWS_ACCESS_KEY_ID", id),
            ("AWS_SECRET_ACCESS_KEY", secret),
            ("AWS_REGION", "us-east-1"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ];
        let variables = Variables::from(variables.map(|(name, value)| (name.into(), value.into())));

        let http = Http::new(None, &variables).await.unwrap();
        let shared = cloud::aws::sdk_config(variables, http).await;
        let config = aws_sdk_kms::config::Builder::from(&shared).endpoint_url(self.url());
        Client::from_conf(config.build())
    }

    /// Creates a KMS key and returns its ARN.
    pub(crate) async fn create_key(&self) -> String {
        let key = self.client().await.create_key().send().await.unwrap();
        key.key_metadata.unwrap().arn.unwrap()
    }

    /// Opens the seal with a KMS key of this AWS emulation.
    pub(crate) async fn open(&self, key_id: &str) -> Arc<dyn Seal> {
        let url = self.url();
        open(&[("kms_key_id", key_id), ("endpoint", &url), ("region", "us-east-1")]).await.unwrap()
    }
}

/// Returns the context, with a deadline, for one call to the seal.
pub(crate) fn op() -> Op {
    Op::within(Duration::from_secs(30))
}

/// Opens the seal with these settings and the access key of the tests.
pub(crate) async fn open(settings: &[(&str, &str)]) -> Result<Arc<dyn Seal>> {
    open_with(&[&KEY[..], settings].concat(), &[]).await
}

/// Opens the seal with these settings and environment variables.
pub(crate) async fn open_with(
    settings: &[(&str, &str)],
    variables: &[(&str, &str)],
) -> Result<Arc<dyn Seal>> {
    log::record(LevelFilter::TRACE);
    let map = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    };
    let mut variables = map(variables);
    // A test must not ask the metadata service of the machine that runs it.
    if !variables.contains_key("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        variables.insert("AWS_EC2_METADATA_DISABLED".to_owned(), "true".to_owned());
    }
    let provider = AwsKmsProvider::new(Arc::new(move |name: &str| variables.get(name).cloned()));
    Ok(provider.open(Settings::new(map(settings))).await?.seal.unwrap())
}
