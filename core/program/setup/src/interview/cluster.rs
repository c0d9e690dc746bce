//! The question for the cluster to join, and the first contact with it.

use std::time::Duration;

use config::Config;
use server::peer::{ClusterPlugins, Credential, EnrollResponse, Provider, SharedSettings};
use terminal::{Failure, Outcome, pairs};

use super::{Interview, certificate};
use crate::{
    answers::Answers,
    configuration,
    join::{CREDENTIAL_TIMEOUT, Invitation, Proof},
    plan::{Role, SHAMIR, Selection},
    questions::{DRY_RUN, JOIN, JOIN_ADDRESS, JOIN_TIMEOUT, SEAL, SEAL_SETTING, TLS_CA_FILE},
    wording::sentence,
};

/// Default time to wait for a cluster whose first machine may still be booting.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Returns the credential of `-join`, which may name a file or standard input.
pub(crate) fn given_credential(answers: &Answers) -> Outcome<Option<Credential>> {
    let credential = answers.text(JOIN).map(read_credential).transpose();
    credential.map_err(|problem| answers.refuse(JOIN, problem))
}

fn read_credential(word: &str) -> Result<Credential, String> {
    let text = pairs::read_text(word)?;
    if text.trim().is_empty() {
        let source = word.strip_prefix('@').unwrap_or("standard input");
        return Err(format!(
            "{source} is empty; give the output of \"strongroom operator peer create\""
        ));
    }
    Credential::parse(&text).map_err(|error| error.to_string())
}

/// The result of asking a cluster whether it would admit this node.
pub(super) struct FirstContact {
    pub(super) invitation: Invitation,
    /// The seal with which the node has proved the cluster's key. `None` with a credential.
    pub(super) proven_seal: Option<Selection>,
    /// The response of the cluster, with its settings.
    pub(super) preview: EnrollResponse,
}

impl Interview<'_> {
    /// Makes the first contact with the cluster, with the KMS key or with a credential. Does not
    /// use up the credential.
    pub(super) fn invitation(&self, role: Role) -> Outcome<FirstContact> {
        if self.answers.has(JOIN_ADDRESS) {
            self.contact_with_seal(role)
        } else {
            self.contact_with_credential(role)
        }
    }

    /// Proves to the cluster of `-join-address` that this node has its KMS key.
    fn contact_with_seal(&self, role: Role) -> Outcome<FirstContact> {
        let addresses = self.answers.list(JOIN_ADDRESS);
        self.refuse_own_address(addresses)?;

        let seal = self.seal_with_key()?;
        let is_dry_run = self.answers.is(DRY_RUN);
        let limit = self.timeout(if is_dry_run { CREDENTIAL_TIMEOUT } else { ADDRESS_TIMEOUT })?;
        let ca_pem = self.answers.text(TLS_CA_FILE).map(certificate::read_authority).transpose();
        let ca_pem = ca_pem.map_err(|problem| self.answers.refuse(TLS_CA_FILE, problem))?;

        let proof = self.proof_of_seal(&seal, addresses, ca_pem)?;
        let invitation = Invitation { proof, limit };
        let preview = self.preview(&invitation, role).map_err(remote)?;
        Ok(FirstContact { invitation, proven_seal: Some(seal), preview })
    }

    /// Presents the given credential, or asks until the cluster accepts a typed one.
    fn contact_with_credential(&self, role: Role) -> Outcome<FirstContact> {
        let limit = self.timeout(CREDENTIAL_TIMEOUT)?;
        let invite = |credential| Invitation { proof: Proof::Credential(credential), limit };
        if let Some(invitation) = given_credential(self.answers)?.map(invite) {
            self.refuse_own_address(invitation.addresses())?;
            let preview = self.preview(&invitation, role).map_err(remote)?;
            return Ok(FirstContact { invitation, proven_seal: None, preview });
        }

        if !self.dialog.asks() {
            let problem = "the join token is missing; \"strongroom operator peer create\" \
                           prints one";
            return Err(self.answers.refuse(JOIN, problem));
        }

        loop {
            let typed = Credential::parse(&self.dialog.secret(JOIN.prompt, JOIN.help)?);
            let accepted = typed.map_err(|error| error.to_string()).and_then(|credential| {
                let invitation = invite(credential);
                let preview = self.preview(&invitation, role)?;
                Ok(FirstContact { invitation, proven_seal: None, preview })
            });
            match accepted {
                Ok(accepted) => return Ok(accepted),
                Err(problem) => self.dialog.reject(&sentence(&problem)),
            }
        }
    }

    /// Asks the cluster whether it would admit this node, and shows the result.
    fn preview(&self, invitation: &Invitation, role: Role) -> Result<EnrollResponse, String> {
        let preview = invitation.preview(self.wizard, role).map_err(|error| error.to_string())?;
        let shared = &preview.settings;
        let seal = shared.seal.as_ref().map(|seal| format!(" and the {} seal", seal.kind));
        self.dialog.step(&format!(
            "The cluster accepts this node. It uses the {} storage backend{}.",
            shared.storage.kind,
            seal.unwrap_or_default()
        ));
        Ok(preview)
    }

    /// Returns the plugins of the cluster, and warns of the providers that this node may not get.
    pub(super) fn cluster_plugins(
        &self,
        shared: &SharedSettings,
        plugins: Option<ClusterPlugins>,
    ) -> Outcome<ClusterPlugins> {
        let config = self.layout.config_file();
        let Some(plugins) = plugins else {
            return Err(Failure::remote(
                "The active node has release 0.5.0 or older, which is too old for this node. \
                 Upgrade the cluster first. The join token is still valid.",
            ));
        };

        let inherited_seals = shared.seal.iter().filter(|seal| seal.kind != SHAMIR).count();
        if plugins.auto_seals.len() > inherited_seals {
            self.dialog.warn(&format!(
                "The active node has the seals {:?}, but this node gets only the main seal. Copy \
                 the other seal stanzas and their plugin stanzas into {} afterwards, and restart \
                 this node.",
                plugins.auto_seals,
                config.display()
            ));
        }
        Ok(plugins)
    }

    /// Returns the seal of the cluster with its secrets. Checks that it has the cluster's key: a
    /// node with another key would spend its credential, and then never unseal. The cluster offers
    /// no such check for an anonymous seal.
    pub(super) fn cluster_seal(
        &self,
        shared: &Provider,
        plugins: &ClusterPlugins,
        proven: Option<&Selection>,
        invitation: &Invitation,
    ) -> Outcome<Selection> {
        self.until_accepted(SEAL, || {
            let seal = self.inherited_seal(shared, plugins, proven)?;
            if seal.kind == SHAMIR || seal.is_anonymous {
                return Ok(Some(seal));
            }

            let proof = self.proof_of_seal(&seal, invitation.addresses(), invitation.ca_pem())?;
            let with_seal = Invitation { proof, limit: invitation.limit };
            match with_seal.preview(self.wizard, Role::Member) {
                Ok(_) => Ok(Some(seal)),
                Err(error) => self.reject(SEAL_SETTING, &error.to_string()),
            }
        })
    }

    /// Builds the proof of the KMS key for a selected seal.
    fn proof_of_seal(
        &self,
        seal: &Selection,
        addresses: &[String],
        ca_pem: Option<String>,
    ) -> Outcome<Proof> {
        let text = configuration::render_seal(seal);
        let loaded = Config::from_texts("the answers", &[&text], &plugin_api::variables::get);
        let config = loaded.map_err(|error| self.answers.refuse(SEAL_SETTING, error))?.config;
        Ok(Proof::Seal { addresses: addresses.to_vec(), config: Box::new(config), ca_pem })
    }

    fn timeout(&self, default: Duration) -> Outcome<Duration> {
        Ok(self.answers.duration(JOIN_TIMEOUT)?.unwrap_or(default))
    }
}

/// Returns a problem of the cluster as the command's error.
fn remote(problem: String) -> Failure {
    Failure::Remote(sentence(&problem))
}
