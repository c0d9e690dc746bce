//! The settings of the stanza. They have the names that Vault uses.

use std::path::Path;

use cloud::{Http, aws, cache::Cache};
use outbound::Proxies;
use plugin_api::{EnvironmentLookup, Result, Settings, settings::invalid, units};

const DEFAULT_TABLE: &str = "vault-dynamodb-backend";
const DEFAULT_REGION: &str = "us-east-1";
/// Capacity units of a provisioned table for which the stanza names none.
const DEFAULT_CAPACITY: u64 = 5;
const DEFAULT_PARALLEL: usize = 128;
const PARALLEL_MAX: usize = 4_096;
const DEFAULT_RETRIES: u32 = 5;
const RETRIES_MAX: u32 = 100;
/// Maximum length of the name of a table, in bytes.
const TABLE_BYTES_MAX: usize = 255;
const WITHOUT_EFFECT: [(&str, &str); 1] =
    [("dynamodb_allow_updates", "the server never changes the capacity of an existing table")];

/// The checked settings, and the HTTP client that they describe.
pub(crate) struct Config {
    pub(crate) table: String,
    pub(crate) region: String,
    pub(crate) url: String,
    pub(crate) http: Http,
    pub(crate) credentials: Cache<aws::Credentials>,
    /// Read and write units of a new table. `None` means on-demand capacity.
    pub(crate) capacity: Option<[u64; 2]>,
    pub(crate) creates_table: bool,
    pub(crate) ha_enabled: bool,
    pub(crate) max_parallel: usize,
    /// Maximum number of retries after errors of the network or of the service.
    pub(crate) max_retries: u32,
    pub(crate) warnings: Vec<String>,
}

impl Config {
    /// Reads the settings. Sends no request.
    pub(crate) async fn new(
        mut settings: Settings,
        environment: &EnvironmentLookup,
    ) -> Result<Self> {
        let variable = |name: &str| environment(name).filter(|value| !value.is_empty());
        let region = settings.take_filled("region").or_else(|| variable("AWS_REGION"));
        let region = region.or_else(|| variable("AWS_DEFAULT_REGION"));
        let region = region.as_deref().unwrap_or(DEFAULT_REGION).trim().to_owned();
        aws::check_region(&region)?;
        let fips = variable("AWS_USE_FIPS_ENDPOINT").and_then(|it| units::boolean(&it));
        let url = match endpoint(&mut settings, &variable) {
            Some((url, source)) => cloud::endpoint(url.trim(), source, &["https", "http"])?,
            None => aws::url("dynamodb", &region, fips == Some(true), false),
        };
        let (ca_file, source) = match settings.take_filled("tls_ca_file") {
            Some(file) => (Some(file), "the setting \"tls_ca_file\""),
            None => (variable("AWS_CA_BUNDLE"), "the variable AWS_CA_BUNDLE"),
        };
        let trust = outbound::trust(ca_file.as_deref().map(Path::new), source)?;
        let proxies = Proxies::from_environment(&**environment)?;
        // A client remembers its last refusal, so the requests for credentials have their own.
        let login = Http::with_trust(trust.clone(), proxies.clone())?;
        // As in Vault, 0 means the default number of requests, and -1 that of retries.
        let parallel = settings.take_limit("max_parallel")?;
        let retries = settings.take_number::<i32>("dynamodb_max_retries")?;
        let retries = retries.and_then(|it| u32::try_from(it).ok());
        let config = Self {
            table: table(&mut settings)?,
            url: format!("{url}/"),
            http: Http::with_trust(trust, proxies)?,
            capacity: capacity(&mut settings)?,
            creates_table: settings.take_bool("skip_create_table")? != Some(true),
            ha_enabled: settings.take_bool("ha_enabled")? == Some(true),
            max_parallel: parallel.unwrap_or(DEFAULT_PARALLEL).min(PARALLEL_MAX),
            max_retries: retries.unwrap_or(DEFAULT_RETRIES).min(RETRIES_MAX),
            warnings: settings.take_without_effect(&WITHOUT_EFFECT),
            credentials: aws::storage_credentials(&mut settings, environment, &region, login)
                .await?,
            region,
        };
        settings.finish()?;
        Ok(config)
    }
}

/// Returns the configured endpoint, and the name of its setting or variable.
fn endpoint(
    settings: &mut Settings,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Option<(String, &'static str)> {
    let setting = settings.take_filled("endpoint").map(|url| (url, "the setting \"endpoint\""));
    let names = ["AWS_ENDPOINT_URL_DYNAMODB", "AWS_ENDPOINT_URL"];
    setting.or_else(|| names.into_iter().find_map(|name| Some((variable(name)?, name))))
}

fn table(settings: &mut Settings) -> Result<String> {
    let name = settings.take_filled("table");
    let name = name.as_deref().unwrap_or(DEFAULT_TABLE).trim();
    let is_valid = (3..=TABLE_BYTES_MAX).contains(&name.len())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    if is_valid {
        return Ok(name.to_owned());
    }
    invalid("table", "must be a name of 3 to 255 letters, digits, '-', '.' and '_'")
}

/// Returns the capacity of a new table. Vault's default of five units is too low for transactions,
/// so the table has on-demand capacity unless a setting asks for provisioned capacity.
fn capacity(settings: &mut Settings) -> Result<Option<[u64; 2]>> {
    let mut units = |name| settings.take_number::<u64>(name).map(|it| it.filter(|it| *it > 0));
    let units = [units("read_capacity")?, units("write_capacity")?];
    let parse = |text: &str| match text.to_ascii_uppercase().as_str() {
        "PROVISIONED" => Some(true),
        "PAY_PER_REQUEST" => Some(false),
        _ => None,
    };
    let mode = settings.take_parsed("billing_mode", "PROVISIONED or PAY_PER_REQUEST", parse)?;
    let is_provisioned = mode.unwrap_or_else(|| units.iter().any(Option::is_some));
    Ok(is_provisioned.then(|| units.map(|it| it.unwrap_or(DEFAULT_CAPACITY))))
}
