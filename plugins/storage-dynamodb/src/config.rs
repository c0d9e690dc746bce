//! The settings of the stanza. They have the names that Vault uses.

use std::path::Path;

use cloud::{
    Http, aws,
    cache::Cache,
    settings::{ACCESS_KEY, CA_FILE, SECRET_KEY, SESSION_TOKEN},
};
use outbound::Proxies;
use plugin_api::{
    Declaration, EnvironmentLookup, Result, Setting, Settings,
    settings::{asked, invalid, optional},
};

const PARALLEL_MAX: usize = 4_096;
const RETRIES_MAX: u32 = 100;
/// Maximum length of the name of a table, in bytes.
const TABLE_BYTES_MAX: usize = 255;
const WITHOUT_EFFECT: [(&str, &str); 1] =
    [("dynamodb_allow_updates", "the server never changes the capacity of an existing table")];

pub(crate) const DECLARATION: Declaration =
    Declaration::new("A table in Amazon DynamoDB that all nodes share.", SETTINGS);

const SETTINGS: &[Setting] = &[
    asked("table", "The table, which is created if it is missing.").or("vault-dynamodb-backend"),
    asked("region", "The AWS region of the table.").or("us-east-1"),
    ACCESS_KEY,
    SECRET_KEY,
    SESSION_TOKEN,
    optional("endpoint", "A URL that replaces the regional endpoint."),
    optional("ha_enabled", "Enables the HA lock.").or("false"),
    optional(
        "billing_mode",
        "A new table's capacity mode. Defaults to `PAY_PER_REQUEST`, or to `PROVISIONED` if a \
         capacity is set.",
    ),
    optional("read_capacity", "The provisioned read units of a new table.").or("5"),
    optional("write_capacity", "The provisioned write units of a new table.").or("5"),
    optional("skip_create_table", "Fails at startup if the table is missing.").or("false"),
    optional("max_parallel", "The maximum number of concurrent requests, excluding the HA lock's.")
        .or("128"),
    optional(
        "dynamodb_max_retries",
        "Retries after a network error or 5xx status, up to 100. Commits get five times as many.",
    )
    .or("5"),
    CA_FILE,
];

/// The checked settings, and the HTTP client that they describe.
pub(crate) struct Config {
    pub(crate) table: String,
    pub(crate) region: String,
    pub(crate) url: String,
    pub(crate) http: Http,
    pub(crate) credentials: Cache<aws::Credentials>,
    /// Capacity of a new table. `None` means on-demand capacity.
    pub(crate) capacity: Option<ProvisionedCapacity>,
    pub(crate) creates_table: bool,
    pub(crate) ha_enabled: bool,
    pub(crate) max_parallel: usize,
    /// Maximum number of retries after errors of the network or of the service.
    pub(crate) max_retries: u32,
    pub(crate) warnings: Vec<String>,
}

/// The provisioned capacity of a table.
#[derive(Clone, Copy)]
pub(crate) struct ProvisionedCapacity {
    pub(crate) read_units: u64,
    pub(crate) write_units: u64,
}

impl Config {
    /// Reads the settings. Sends no request.
    pub(crate) async fn new(
        mut settings: Settings,
        environment: &EnvironmentLookup,
    ) -> Result<Self> {
        settings.declare(SETTINGS);
        let variable = |name: &str| environment(name).filter(|value| !value.is_empty());
        let region = region(&mut settings, &variable)?;
        let url = url(&mut settings, &variable, &region)?;

        let written = settings.take_filled("tls_ca_file");
        // Without an access key, the CA may serve the login.
        let is_for_service = written.is_some() && aws::has_storage_key(&settings, environment);
        let (ca_file, source) = match written {
            Some(file) => (Some(file), "the setting \"tls_ca_file\""),
            None => (variable("AWS_CA_BUNDLE"), "the variable AWS_CA_BUNDLE"),
        };
        let trust = outbound::trust(ca_file.as_deref().map(Path::new), source)?;
        plugin_api::plaintext::check("the endpoint", &url, is_for_service.then_some("tls_ca_file"))
            .map_err(plugin_api::Error::config)?;

        let proxies = Proxies::from_environment(&**environment)?;
        // A client remembers its last refusal, so the requests for credentials have their own.
        let login = Http::with_trust(trust.clone(), proxies.clone())?;

        // As in Vault, 0 means the default number of requests, and -1 that of retries.
        let parallel = settings.require_with("max_parallel", Settings::take_limit)?;
        let retries = settings.require_with("dynamodb_max_retries", |settings, name| {
            Ok(settings.take_number::<i32>(name)?.and_then(|it| u32::try_from(it).ok()))
        })?;

        let config = Self {
            table: table(&mut settings)?,
            url: format!("{url}/"),
            http: Http::with_trust(trust, proxies)?,
            capacity: capacity(&mut settings)?,
            creates_table: !settings.require_bool("skip_create_table")?,
            ha_enabled: settings.require_bool("ha_enabled")?,
            max_parallel: parallel.min(PARALLEL_MAX),
            max_retries: retries.min(RETRIES_MAX),
            warnings: settings.take_without_effect(&WITHOUT_EFFECT),
            credentials: aws::storage_credentials(&mut settings, environment, &region, login)
                .await?,
            region,
        };

        settings.finish()?;
        Ok(config)
    }
}

/// Returns the region from the setting, the variables, or the default of the setting.
fn region(settings: &mut Settings, variable: &dyn Fn(&str) -> Option<String>) -> Result<String> {
    let given = settings
        .take_filled("region")
        .or_else(|| variable("AWS_REGION"))
        .or_else(|| variable("AWS_DEFAULT_REGION"));
    let region = match given {
        Some(region) => region,
        None => settings.require("region")?,
    };

    let region = region.trim().to_owned();
    aws::check_region(&region)?;
    Ok(region)
}

/// Returns the URL of DynamoDB from the setting, the variables, or the region.
fn url(
    settings: &mut Settings,
    variable: &dyn Fn(&str) -> Option<String>,
    region: &str,
) -> Result<String> {
    const SCHEMES: &[&str] = &["https", "http"];

    if let Some(url) = settings.take_filled("endpoint") {
        return cloud::endpoint(url.trim(), "the setting \"endpoint\"", SCHEMES);
    }
    for name in ["AWS_ENDPOINT_URL_DYNAMODB", "AWS_ENDPOINT_URL"] {
        if let Some(url) = variable(name) {
            return cloud::endpoint(url.trim(), name, SCHEMES);
        }
    }

    Ok(aws::EndpointVariant::of(variable).url("dynamodb", region))
}

fn table(settings: &mut Settings) -> Result<String> {
    let name = settings.require_filled("table")?;
    let name = name.trim();

    let is_valid = (3..=TABLE_BYTES_MAX).contains(&name.len())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    if is_valid {
        return Ok(name.to_owned());
    }
    invalid("table", "must be a name of 3 to 255 letters, digits, '-', '.' and '_'")
}

/// Returns the capacity of a new table. Vault's default of five units is too low for transactions,
/// so the table has on-demand capacity unless a setting asks for provisioned capacity.
fn capacity(settings: &mut Settings) -> Result<Option<ProvisionedCapacity>> {
    let mut units = |name| settings.take_number::<u64>(name).map(|it| it.filter(|it| *it > 0));
    let read = units("read_capacity")?;
    let write = units("write_capacity")?;

    let expected = "PROVISIONED or PAY_PER_REQUEST";
    let mode = settings.take_parsed("billing_mode", expected, is_provisioned_mode)?;
    let is_provisioned = mode.unwrap_or(read.or(write).is_some());

    let mut default = |name| settings.require_with(name, Settings::take_number);
    let capacity = ProvisionedCapacity {
        read_units: read.unwrap_or(default("read_capacity")?),
        write_units: write.unwrap_or(default("write_capacity")?),
    };
    Ok(is_provisioned.then_some(capacity))
}

/// Reports whether a billing mode has provisioned capacity. Returns `None` for an unknown mode.
fn is_provisioned_mode(mode: &str) -> Option<bool> {
    match mode.to_ascii_uppercase().as_str() {
        "PROVISIONED" => Some(true),
        "PAY_PER_REQUEST" => Some(false),
        _ => None,
    }
}
