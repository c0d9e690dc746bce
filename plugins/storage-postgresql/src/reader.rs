//! Read-only access to tables that another program has written, for an import.

use plugin_api::{EnvironmentLookup, Result, Secret};
use tokio_postgres::Row;

use crate::{connection::Connection, environment::Environment, error::convert, hosts::Hosts};

/// Starts the transaction. Reading a large table may take longer than the usual time limits.
const BEGIN: &str = "
    BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
    SET LOCAL statement_timeout = 0";

/// A read-only transaction. All its queries see the same state of the database.
pub struct Reader(Connection);

impl Reader {
    /// Connects to the database of a `connection_url`, and starts the transaction.
    pub async fn begin(url: Secret<String>, environment: EnvironmentLookup) -> Result<Self> {
        let hosts = Hosts::new(url, Environment(environment)).await?;
        let reader = Self(hosts.connect_for_reading().await?);
        reader.0.client().batch_execute(BEGIN).await.map_err(|error| convert(&error))?;
        Ok(reader)
    }

    /// Runs a statement whose columns have the type `bytea`, and returns its rows. Null is empty.
    pub async fn query(&self, sql: &str) -> Result<Vec<Vec<Vec<u8>>>> {
        let columns = |row: &Row| -> Result<Vec<Vec<u8>>, tokio_postgres::Error> {
            let column = |index| row.try_get::<_, Option<Vec<u8>>>(index);
            (0..row.len()).map(|index| column(index).map(Option::unwrap_or_default)).collect()
        };
        let rows = self.0.client().query_typed(sql, &[]).await;
        rows.and_then(|rows| rows.iter().map(columns).collect()).map_err(|error| convert(&error))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.0.abort();
    }
}
