//! Checks the table, and creates it if it is missing. Refuses a table with data of Vault.

use std::time::{Duration, Instant};

use plugin_api::{Check, Error, ErrorKind, Op, Result};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    client::{Client, malformed},
    config::{Config, ProvisionedCapacity},
    failure::Cause,
    layout::{COMMITS, ENTRIES, LOCKS, merged},
    log,
    writer::verify,
};

/// Time limit of one request.
const REQUEST_TIME: Duration = Duration::from_secs(15);
/// Time for which `open` waits until DynamoDB has created the table.
const CREATION_TIME_MAX: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Number of items that are read from a table without commits, to find out which program has
/// written it.
const SAMPLE_ITEMS: usize = 32;
/// Provisioned units below which the log warns. Each standby reads the HA lock five times a second,
/// and a commit takes at least eight write units.
const CAPACITY_MIN: u64 = 25;
/// The attributes of the primary key, and their roles.
const PRIMARY_KEY: [(&str, &str); 2] = [("Path", "HASH"), ("Key", "RANGE")];
const KEY_ADVICE: &str = "the partition key Path and the sort key Key, both of type String";

/// Fails unless the storage can use the table. Writes no item. Returns a warning for the log.
pub(crate) async fn open(client: &Client, config: &Config) -> Result<Option<String>> {
    let name = &config.table;
    let table = describe_when_ready(client, config).await?;

    check_primary_key(&table, name)?;
    check_content(client, name).await?;

    // This tests the permission `ConditionCheckItem`, which Vault's IAM policy lacks. No entry has
    // the key `/`, so the check holds.
    verify(client, request_op(), &[Check::Absent("/".to_owned())]).await?;

    Ok(capacity_warning(&table, name))
}

/// Fails unless the description of the table has the primary key that the storage needs.
fn check_primary_key(table: &Value, name: &str) -> Result<()> {
    if has_all(table, "KeySchema", key_schema())
        && has_all(table, "AttributeDefinitions", key_attributes())
    {
        return Ok(());
    }

    Err(Error::config(format!(
        "the table {name} has another primary key than the storage needs; nothing was changed. \
         Set \"table\" to a new name, or to a table with {KEY_ADVICE}"
    )))
}

/// Reports whether a list in the description of the table contains the `wanted` elements.
fn has_all(table: &Value, member: &str, wanted: [Value; 2]) -> bool {
    let found = table.get(member).and_then(Value::as_array);
    found.is_some_and(|found| wanted.iter().all(|it| found.contains(it)))
}

/// Returns a warning if the table has less provisioned capacity than [`CAPACITY_MIN`].
fn capacity_warning(table: &Value, name: &str) -> Option<String> {
    // A table with on-demand capacity reports no units.
    let units = |kind: &str| table.get("ProvisionedThroughput")?.get(kind)?.as_u64();
    let is_small = ["ReadCapacityUnits", "WriteCapacityUnits"]
        .into_iter()
        .any(|kind| units(kind).is_some_and(|units| (1..CAPACITY_MIN).contains(&units)));

    is_small.then(|| {
        format!(
            "the table {name} has fewer than {CAPACITY_MIN} read or write units, so DynamoDB may \
             delay requests and the HA lock; raise its capacity, or use on-demand capacity"
        )
    })
}

/// Returns the description of the table as soon as it accepts requests.
async fn describe_when_ready(client: &Client, config: &Config) -> Result<Value> {
    let name = &config.table;
    let start = Instant::now();
    let mut is_created = false;

    while start.elapsed() < CREATION_TIME_MAX {
        match client.call(request_op(), "DescribeTable", client.in_table(json!({}))).await {
            Ok(mut response) => {
                let table = response.get_mut("Table").map(Value::take).ok_or_else(malformed)?;
                if is_ready(&table, name)? {
                    return Ok(table);
                }
            }
            Err(failure) if failure.cause != Cause::MissingTable => return Err(failure.error),
            // `DescribeTable` may miss a new table for some seconds.
            Err(_) if is_created => {}
            Err(_) if config.creates_table => {
                create(client, config).await?;
                is_created = true;
                continue;
            }
            Err(_) => {
                let region = &config.region;
                let remedy =
                    format!("create the table {name} in the region {region} with {KEY_ADVICE}");
                return Err(Error::missing_tables("DynamoDB", &remedy));
            }
        }

        sleep(POLL_INTERVAL).await;
    }

    let text = format!("DynamoDB is still creating the table {name}; try again later");
    Err(Error::new(ErrorKind::Unavailable, text))
}

/// Reports whether the table accepts requests. Fails unless it does so or is being created.
fn is_ready(table: &Value, name: &str) -> Result<bool> {
    match table.get("TableStatus").and_then(Value::as_str).ok_or_else(malformed)? {
        "CREATING" => Ok(false),
        "ACTIVE" | "UPDATING" => Ok(true),
        state => {
            let text = format!(
                "the table {name} has the state {}; check it and its KMS key in AWS",
                cloud::reason(state)
            );
            Err(Error::new(ErrorKind::Unavailable, text))
        }
    }
}

async fn create(client: &Client, config: &Config) -> Result<()> {
    tracing::info!("creating the table {} in DynamoDB", config.table);

    let capacity = match config.capacity {
        None => json!({"BillingMode": "PAY_PER_REQUEST"}),
        Some(ProvisionedCapacity { read_units: read, write_units: write }) => json!({
            "BillingMode": "PROVISIONED",
            "ProvisionedThroughput": {"ReadCapacityUnits": read, "WriteCapacityUnits": write},
        }),
    };
    let key = json!({"KeySchema": key_schema(), "AttributeDefinitions": key_attributes()});
    let request = client.in_table(merged(key, capacity));

    match client.call(request_op(), "CreateTable", request).await {
        // Another node may have been faster.
        Err(failure) if failure.cause != Cause::ExistingTable => Err(failure.error),
        _ => Ok(()),
    }
}

/// Fails if the table has a newer layout, or if another program has written it.
async fn check_content(client: &Client, name: &str) -> Result<()> {
    // A table with commits belongs to this server. Items that Vault has added to it by mistake do
    // no harm.
    if log::head(client, request_op()).await?.number > 0 {
        return Ok(());
    }

    let mut page = client.page(request_op(), "Scan", json!({"Limit": SAMPLE_ITEMS}), None).await?;
    while page.items.is_empty() && page.next.is_some() {
        page = client.page(request_op(), "Scan", json!({"Limit": SAMPLE_ITEMS}), page.next).await?;
    }

    for item in page.items {
        match item.text("Path")? {
            ENTRIES => {}
            COMMITS | LOCKS => item.check_layout()?,
            _ => {
                return Err(Error::config(format!(
                    "the table {name} contains data of Vault or OpenBao, or of another program, \
                     which this server cannot use; nothing was changed. To start with an empty \
                     storage, set \"table\" to a new name. \"strongroom operator import\" moves the \
                     data of Vault there"
                )));
            }
        }
    }
    Ok(())
}

fn key_schema() -> [Value; 2] {
    PRIMARY_KEY.map(|(name, role)| json!({"AttributeName": name, "KeyType": role}))
}

fn key_attributes() -> [Value; 2] {
    PRIMARY_KEY.map(|(name, _)| json!({"AttributeName": name, "AttributeType": "S"}))
}

/// Returns the deadline for one request.
fn request_op() -> Op {
    Op::within(REQUEST_TIME)
}
