//! The question for the thumbprint of a Tang server.
//!
//! Anybody on the network can answer in the place of a Tang server. So the wizard pins a key that it
//! has fetched only after a person has compared the thumbprint.

use server::{ProviderInfo, Setting};
use terminal::Outcome;

use crate::{interview::Interview, plan::Settings, questions::SEAL_SETTING};

const URL: &str = "url";
const THUMBPRINT: &str = "thumbprint";

/// Reports whether a setting is the thumbprint of the bundled seal `tang`. A plugin of that name
/// asks for its thumbprint like for any other setting.
pub(super) fn is_thumbprint(provider: &ProviderInfo, setting: &Setting) -> bool {
    provider.name == "tang" && provider.plugin_stanza.is_none() && setting.name == THUMBPRINT
}

impl Interview<'_> {
    /// Adds the thumbprint to the settings of a `tang` seal that has none. Returns `None` if the
    /// questions must be repeated. The later check of the seal verifies a given thumbprint.
    pub(super) fn pin_tang_server(
        &self,
        provider: &ProviderInfo,
        settings: &mut Settings,
    ) -> Outcome<Option<()>> {
        let is_missing = provider.settings.iter().any(|it| is_thumbprint(provider, it))
            && !settings.contains_key(THUMBPRINT);
        let Some(url) = settings.get(URL).filter(|_| is_missing) else { return Ok(Some(())) };

        if !self.dialog.asks() {
            let problem = "the thumbprint is missing; run tang-show-keys on the Tang server, and \
                           add -seal-setting=thumbprint=THUMBPRINT";
            return Err(self.answers.refuse(SEAL_SETTING, problem));
        }

        let fetch = server::tang_thumbprints(url);
        let fetched =
            self.dialog.during("Asking the Tang server", |_| self.wizard.runtime.block_on(fetch));
        let thumbprint = match fetched {
            Ok(thumbprints) => thumbprints.into_iter().next().unwrap_or_default(),
            Err(error) => return self.reject(SEAL_SETTING, &error.message),
        };

        self.dialog.step(&format!("The server at {url} has the thumbprint:\n{thumbprint}"));
        let question = "Is this the thumbprint of your Tang server? Type yes or no";
        let help = "Run \"tang-show-keys PORT\" on the Tang server, and compare its output.";
        if self.dialog.confirm_in_words(question, help)? {
            settings.insert(THUMBPRINT.to_owned(), thumbprint);
            return Ok(Some(()));
        }

        let problem = "the thumbprint is not confirmed; check the URL, and that no other machine \
                       answers in the place of your Tang server";
        // With a given URL, a repetition would only show the same thumbprint.
        if self.answers.map(SEAL_SETTING).contains_key(URL) {
            return Err(self.answers.refuse(SEAL_SETTING, problem));
        }
        self.reject(SEAL_SETTING, problem)
    }
}
