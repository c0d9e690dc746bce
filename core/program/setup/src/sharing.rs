//! Checks that a node gets the storage and the HA lock that its cluster uses now.
//!
//! The settings in `sys/peers/config` may be outdated. A node on the former storage would become a
//! second active node, and accept tokens that the cluster has revoked.

use std::cell::OnceCell;

use config::{Config, LoadedConfig};
use offline::checks::{self, Comparison};
use server::Placement;
use terminal::{Failure, Outcome};

use super::{
    Wizard, configuration,
    join::Invitation,
    plan::Plan,
    questions::{HA_STORAGE_SETTING, STORAGE_SETTING},
    wording::sentence,
};

/// Where the server of a node gets its storage and its HA lock.
#[derive(Clone, Copy)]
pub(super) enum Source {
    /// The node is new, so its plan becomes its configuration.
    Plan,
    /// The node has a configuration, which its operator may have edited.
    Configuration,
}

/// Fails if the node would use another storage or HA lock than the active node. Does not use up the
/// credential.
pub(super) fn check(
    wizard: &Wizard,
    plan: &Plan,
    invitation: &Invitation,
    source: Source,
) -> Outcome {
    if plan.storage.properties.placement != Placement::Shared {
        return Ok(());
    }

    // The comparison sends its questions through `ask`, which cannot return an error. So the first
    // error is kept here.
    let failure = OnceCell::new();
    let ask = async |question| {
        let answer = invitation.ask(wizard, question).await;
        answer.map_err(|error| failure.set(error.to_string())).ok().flatten()
    };
    let comparison =
        wizard.dialog.during("Comparing the storage with the cluster's", |_| {
            match load(wizard, plan, source) {
                Ok(loaded) => checks::compare_with_cluster(&wizard.providers, &loaded.config, ask),
                Err(why) => Comparison::Unknown(why),
            }
        });
    if let Some(problem) = failure.get() {
        return Err(Failure::Remote(sentence(problem)));
    }

    let (subject, question) = match comparison {
        Comparison::Same => return Ok(()),
        Comparison::Unknown(why) => {
            wizard.dialog.warn(&format!(
                "Cannot check that this node has the storage and the HA lock of the cluster: {why}. \
                 Run \"strongroom operator connectivity\" when the node is unsealed."
            ));
            return Ok(());
        }
        Comparison::OtherStorage => ("storage", STORAGE_SETTING),
        Comparison::OtherLock if plan.ha_storage.is_some() => ("HA lock", HA_STORAGE_SETTING),
        Comparison::OtherLock => ("HA lock", STORAGE_SETTING),
    };

    let remedy = match source {
        Source::Plan => {
            format!("update sys/peers/config or give the present settings with -{}", question.flag)
        }
        Source::Configuration => format!("correct {}", wizard.layout.config_file().display()),
    };
    Err(Failure::Remote(format!(
        "The {subject} of this node is not the one that the cluster uses now; {remedy}, and run the \
         command again."
    )))
}

/// Loads the configuration that the node's server would have.
fn load(wizard: &Wizard, plan: &Plan, source: Source) -> Result<LoadedConfig, String> {
    let variables = &plugin_api::variables::get;
    match source {
        Source::Plan => {
            // The plugin of the seal would only take time to load.
            let text = configuration::render(&wizard.layout, &Plan { seal: None, ..plan.clone() });
            Config::from_texts("the answers", &[&text], variables).map_err(|it| it.to_string())
        }
        Source::Configuration => {
            let paths = [configuration::node_file(&wizard.layout, plan).config];
            let loaded = server::reload::load_files(&wizard.providers, &paths, variables);
            loaded.map_err(|error| error.to_string())
        }
    }
}
