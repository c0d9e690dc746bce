//! Tests of errors when a provider is opened.

use std::{collections::BTreeMap, sync::Arc};

use plugin_api::{
    Declaration, Opened, Provider, Result, Settings, async_trait,
    settings::{Setting, optional, required},
};

use super::{Catalog, ProviderKind};

/// A provider that requires the setting `path` and implements no contract.
struct Empty(&'static str);

#[async_trait]
impl Provider for Empty {
    fn name(&self) -> &str {
        self.0
    }

    fn declaration(&self) -> Declaration {
        const SETTINGS: &[Setting] = &[required("path", ""), optional("region", "")];
        Declaration::new("", SETTINGS)
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        settings.require("path")?;
        settings.finish()?;
        Ok(Opened::default())
    }
}

async fn check(label: &str, settings: &[(&str, &str)], want: &str) {
    let catalog = Catalog::new(vec![
        (ProviderKind::Storage, Arc::new(Empty("zinc"))),
        (ProviderKind::Storage, Arc::new(Empty("file"))),
        (ProviderKind::Seal, Arc::new(Empty("awskms"))),
    ]);
    let settings: BTreeMap<_, _> =
        settings.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    match catalog.storage(label, Settings::new(settings), None).await {
        Ok(_) => panic!("{label} opened"),
        Err(error) => assert_eq!(error.to_string(), want),
    }
}

#[tokio::test]
async fn errors_name_the_provider_and_the_setting() {
    check("raft", &[], "provider not found: storage \"raft\" (this build has: file, zinc)").await;
    check("awskms", &[], "provider not found: storage \"awskms\" (this build has: file, zinc)")
        .await;
    check("file", &[], "storage \"file\": the setting \"path\" is missing; set it").await;
    check(
        "file",
        &[("path", "x"), ("pth", "y")],
        "storage \"file\": the setting \"pth\" is not known here; remove it, or write \"path\"",
    )
    .await;
    check("file", &[("path", "x")], "the provider \"file\" offers no storage").await;
}

#[tokio::test]
async fn a_missing_setting_names_all_misspelled_ones() {
    let missing = "storage \"file\": the setting \"path\" is missing; set it";
    let hints = "check the setting \"pth\", which resembles \"path\"; \
                 check the setting \"regoin\", which resembles \"region\"";
    check("file", &[("pth", "x"), ("regoin", "y")], &format!("{missing}; {hints}")).await;
    check("file", &[("regoin", "y")], missing).await;
}
