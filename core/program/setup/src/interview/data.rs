//! The questions for existing data, the audit log and the snapshots.

use std::path::Path;

use server::peer::SharedSettings;
use terminal::Outcome;

use super::Interview;
use crate::{
    access, files, layout,
    plan::{Duties, Origin, Role, SHAMIR, Selection},
    questions::{
        AS_ORIGINAL, AUDIT_LOG, DAILY_SNAPSHOTS, IMPORTED, KEY_SHARES, KEY_THRESHOLD, KEYS_FILE,
        KV, LOGIN_PASSWORD_FILE, LOGIN_PATH, LOGIN_USER, PGP_KEYS, Question, RESTORE,
        ROOT_TOKEN_PGP_KEY, TEST_COPY, TOKEN_FILE, UNSEAL_KEYS_FILE,
    },
    snapshot_seal, unseal,
};

impl Interview<'_> {
    /// Returns where the data of the first node comes from, and checks that the node can use it.
    /// The seal gets a name if it replaces the lost seal of a snapshot.
    pub(super) fn origin(
        &self,
        storage: &Selection,
        lock: Option<&Selection>,
        seal: &mut Selection,
    ) -> Outcome<Origin> {
        let answers = self.answers;
        let origin = match answers.text(RESTORE).map(layout::absolute) {
            Some(path) => Origin::Snapshot(path.map_err(|it| answers.refuse(RESTORE, it))?),
            None if answers.is(IMPORTED) => Origin::Import,
            None => {
                let credentials = [TOKEN_FILE, LOGIN_USER, LOGIN_PATH, LOGIN_PASSWORD_FILE];
                answers.forbid(&credentials, "needs -restore or -imported; remove this answer")?;
                return Ok(Origin::New);
            }
        };

        let of_new_keys = [KEY_SHARES, KEY_THRESHOLD, PGP_KEYS, ROOT_TOKEN_PGP_KEY, KEYS_FILE];
        answers.forbid(&of_new_keys, "the existing data keeps its keys; remove this answer")?;
        answers.forbid(&[KV], "the existing data keeps its secrets engines; remove this answer")?;

        let folder = self.layout.data_folder();
        let mut records = None;
        if let Origin::Snapshot(path) = &origin {
            records = Some(snapshot_seal::read(self.wizard, path)?);
        } else if storage.is_local() && !files::has_content(&folder) {
            let problem = format!("{} is empty; import into this folder first", folder.display());
            return Err(answers.refuse(IMPORTED, problem));
        } else if lock.is_some_and(Selection::is_clustered) && files::has_content(&folder) {
            let problem = format!("the HA lock needs {}; move its content away", folder.display());
            return Err(answers.refuse(IMPORTED, problem));
        }

        unseal::check_file(answers)?;
        access::check_answers(answers, self.dialog)?;
        if let Some(records) = records {
            snapshot_seal::check(self.wizard, &records, seal)?;
        } else if !self.dialog.asks() && seal.kind == SHAMIR && !answers.has(UNSEAL_KEYS_FILE) {
            let problem = "the command needs the unseal keys of the existing data; give their file";
            return Err(answers.refuse(UNSEAL_KEYS_FILE, problem));
        }
        Ok(origin)
    }

    /// Reports whether the restore of a snapshot is a drill. This question has no default.
    pub(super) fn is_test_copy(&self) -> Outcome<bool> {
        let answers = self.answers;
        if answers.has(AS_ORIGINAL) || answers.text(TEST_COPY).is_some() {
            return Ok(answers.is(TEST_COPY));
        }
        if self.dialog.asks() {
            return self.dialog.confirm_in_words(TEST_COPY.prompt, TEST_COPY.help);
        }

        let problem = "the node would rotate the passwords of the old cluster, and drop its \
                       database users; for a drill, add -test-copy; if the old cluster is gone, \
                       add -as-original";
        Err(answers.refuse(RESTORE, problem))
    }

    /// Asks whether the first node keeps an audit log and daily snapshots. A new cluster gets
    /// `secret/` without a question.
    pub(super) fn duties(&self, origin: &Origin) -> Outcome<Duties> {
        let is_default = self.answers.text(KV).is_none() && self.dialog.asks();
        Ok(Duties {
            audit_log: self.offer(AUDIT_LOG)?,
            daily_snapshots: self.offer(DAILY_SNAPSHOTS)?,
            mounts_kv: *origin == Origin::New && (is_default || self.answers.is(KV)),
        })
    }

    /// Returns the audit and snapshot settings of a node that joins. Warns if the node lacks the
    /// cluster's snapshot folder.
    pub(super) fn inherited_duties(&self, role: Role, shared: &SharedSettings) -> Duties {
        if role == Role::Witness {
            return Duties::default();
        }
        let folder = Path::new(&shared.snapshot_folder);
        let daily_snapshots = folder == self.layout.snapshot_folder();
        if !daily_snapshots && !shared.snapshot_folder.is_empty() && !folder.is_dir() {
            self.dialog.warn(&format!(
                "The cluster saves daily snapshots in {}; create this directory for the server, or \
                 they fail while this node is active.",
                folder.display()
            ));
        }
        Duties { audit_log: shared.audit_log, daily_snapshots, mounts_kv: false }
    }

    /// Returns the answer to a question for an optional feature. The default is yes in a prompt,
    /// but no without prompts, so that a script gets only what it asks for.
    fn offer(&self, question: &Question) -> Outcome<bool> {
        match self.answers.text(question) {
            None if self.dialog.asks() => self.dialog.confirm(question.prompt, question.help, true),
            _ => Ok(self.answers.is(question)),
        }
    }
}
