//! A complete Strongroom binary that also has `storage "redb" { path = "DIRECTORY" }`.

mod store;

use std::{process::ExitCode, sync::Arc};

use strongroom::plugin_api::{
    Opened, Placement, Properties, Provider, Result, Settings, async_trait,
};

pub(crate) struct Redb;

#[async_trait]
impl Provider for Redb {
    fn name(&self) -> &str {
        "redb"
    }

    fn properties(&self) -> Properties {
        Properties::new(Placement::Local).with_directory("path")
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        let path = settings.require("path")?;
        settings.finish()?;
        let store = store::Store::open(path.into()).await?;
        Ok(Opened { storage: Some(Arc::new(store)), ..Opened::default() })
    }
}

fn main() -> ExitCode {
    strongroom::main(strongroom::Providers::new().storage(Redb))
}
