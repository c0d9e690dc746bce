//! Turns answers into a plan. Asks what is missing, checks each answer at once, and changes nothing.

pub(super) mod addresses;
mod certificate;
mod cluster;
mod data;
mod key_holders;
mod peer_unseal;
mod providers;

use std::path::{Path, PathBuf};

use offline::checks::{self, Severity};
use server::{
    ProviderInfo,
    peer::{EnrollResponse, SharedSettings},
};

pub(super) use self::{cluster::given_credential, providers::with_absolute_path};
use super::{
    Wizard,
    answers::Answers,
    dialog::{Choice, Dialog},
    join::Invitation,
    layout::{self, Layout},
    plan::{Origin, Plan, Role, Selection, Topology},
    questions::{
        AUDIT_LOG, DAILY_SNAPSHOTS, FIRST, JOIN, JOIN_ADDRESS, JOIN_TIMEOUT, KEY_SHARES,
        KEY_THRESHOLD, KEYS_FILE, KV, LOGIN_PASSWORD_FILE, LOGIN_PATH, LOGIN_USER, NODES, PAIR,
        PGP_KEYS, PLUGIN_DIRECTORY, Question, ROOT_TOKEN_PGP_KEY, SEAL, SEAL_SETTING, TOKEN_FILE,
        UNSEAL_FROM_PEERS, UNSEAL_KEYS_FILE, WITNESS,
    },
    sharing::{self, Source},
    unseal,
    wording::sentence,
};
use terminal::{Failure, Outcome};

/// Free space below which a new Raft node fails: it creates its log, and keeps a reserve of 128 MiB.
const RAFT_FREE_MIB_MIN: u64 = 256;

const ROLES: [Choice<'static>; 3] = [
    Choice { value: "first", label: "The first node of a new cluster", hint: "" },
    Choice { value: "join", label: "An additional node", hint: "needs a join token" },
    Choice {
        value: "witness",
        label: "A witness for a two-node cluster",
        hint: "needs a join token",
    },
];
const SIZES: [Choice<'static>; 3] = [
    Choice { value: "3", label: "Three or more", hint: "failover is automatic" },
    Choice { value: "2", label: "Two", hint: "the next question offers three options" },
    Choice { value: "1", label: "One", hint: "no failover; you can add nodes later" },
];
/// The ways in which a cluster of two machines can fail over.
const PAIRS: [Choice<'static>; 3] = [
    Choice { value: "witness", label: "With a witness", hint: "a small third machine; automatic" },
    Choice {
        value: "shared",
        label: "With a shared storage backend",
        hint: "a database or a bucket; automatic",
    },
    Choice {
        value: "take-over",
        label: "With a manual takeover",
        hint: "no service until you run it",
    },
];

/// The questions of one run.
struct Interview<'w> {
    wizard: &'w Wizard,
    answers: &'w Answers,
    dialog: Dialog,
    layout: &'w Layout,
    /// The storages, locks and seals of this machine.
    providers: Vec<ProviderInfo>,
    plugin_directory: Option<PathBuf>,
}

/// Returns the plan of a new node. A node that joins also gets its invitation.
pub(super) fn run(wizard: &Wizard) -> Outcome<(Plan, Option<Invitation>)> {
    let Wizard { answers, dialog, layout, .. } = wizard;
    let plugins = answers.text(PLUGIN_DIRECTORY).map(|text| readable_folder(layout, text));
    let plugins = plugins.transpose().map_err(|it| answers.refuse(PLUGIN_DIRECTORY, it))?;
    let providers = server::available_providers(&wizard.providers, plugins.as_deref());
    let interview = Interview {
        wizard,
        answers,
        dialog: *dialog,
        layout,
        providers,
        plugin_directory: plugins,
    };

    let role = interview.role()?;
    interview.check_disk(&layout.data_folder())?;
    match role {
        Role::First => Ok((interview.first()?, None)),
        role => interview.joining(role).map(|(plan, invitation)| (plan, Some(invitation))),
    }
}

/// Returns the absolute path of a folder that the server can read.
fn readable_folder(layout: &Layout, text: &str) -> Result<PathBuf, String> {
    let folder = layout::absolute(text)?;
    if !folder.is_dir() {
        return Err(format!("{} is not a folder; correct the path", folder.display()));
    }

    layout.check_readable(&folder)?;
    Ok(folder)
}

impl Interview<'_> {
    /// Returns the role that the flags imply, or asks for it.
    fn role(&self) -> Outcome<Role> {
        if self.answers.has(FIRST) {
            return Ok(Role::First);
        }
        if self.answers.has(WITNESS) {
            return Ok(Role::Witness);
        }
        if self.answers.has(JOIN) || self.answers.has(JOIN_ADDRESS) {
            return Ok(Role::Member);
        }

        if !self.dialog.asks() {
            return Err(Failure::local(
                "The role of this machine is missing; give -first for a new cluster, or \
                 -join=JOIN_TOKEN for a further node.",
            ));
        }
        Ok(match self.dialog.choose(FIRST.prompt, FIRST.help, &ROLES, "first")?.as_str() {
            "first" => Role::First,
            "witness" => Role::Witness,
            _ => Role::Member,
        })
    }

    /// Asks the questions for the first node of a cluster, and returns its plan.
    fn first(&self) -> Outcome<Plan> {
        let problem = "only a node that joins has this answer; remove it";
        self.answers.forbid(&[JOIN_TIMEOUT], problem)?;

        let topology = self.topology()?;
        let node = self.addresses(&[])?;
        let (storage, ha_storage) = self.storages(topology, &node.id)?;
        self.check_space(&storage, ha_storage.as_ref())?;

        let mut seal = self.seal()?;
        let unseal_from_peers = self.unseal_from_peers(topology, &storage, &seal)?;
        let origin = self.origin(&storage, ha_storage.as_ref(), &mut seal)?;
        let is_test_copy = matches!(origin, Origin::Snapshot(_)) && self.is_test_copy()?;
        let tls = self.certificate(&node, None)?;
        let keys = if origin == Origin::New { Some(self.key_holders()?) } else { None };
        let duties = self.duties(&origin)?;

        let mut plan = Plan {
            role: Role::First,
            topology: Some(topology),
            node,
            storage,
            ha_storage,
            seal: Some(seal),
            unseal_from_peers,
            tls,
            keys,
            origin,
            is_test_copy,
            duties,
        };
        // The selected storage may not allow the topology that was asked for.
        if !plan.has_lock() {
            plan.topology = Some(Topology::Single);
        } else if !plan.storage.is_clustered() && topology == Topology::PairWithWitness {
            plan.topology = Some(Topology::PairWithSharedStorage);
        }
        Ok(plan)
    }

    /// Fails for an answer that a node with this role would ignore.
    fn refuse_unused_answers(&self, role: Role) -> Outcome {
        let of_first = [
            NODES,
            PAIR,
            KEY_SHARES,
            KEY_THRESHOLD,
            PGP_KEYS,
            ROOT_TOKEN_PGP_KEY,
            KEYS_FILE,
            TOKEN_FILE,
            LOGIN_USER,
            LOGIN_PATH,
            LOGIN_PASSWORD_FILE,
            UNSEAL_FROM_PEERS,
            AUDIT_LOG,
            DAILY_SNAPSHOTS,
            KV,
        ];
        self.answers.forbid(&of_first, "only the first node has this answer; remove it")?;

        if role == Role::Witness {
            let problem = "a witness has no seal and is never unsealed; remove this answer";
            self.answers.forbid(&[SEAL, SEAL_SETTING, UNSEAL_KEYS_FILE], problem)?;
        }
        Ok(())
    }

    /// Asks the questions for a node that joins. The cluster provides most of the answers.
    fn joining(&self, role: Role) -> Outcome<(Plan, Invitation)> {
        self.refuse_unused_answers(role)?;
        unseal::check_file(self.answers)?;

        let cluster::FirstContact { invitation, proven_seal, preview } = self.invitation(role)?;
        let EnrollResponse { settings: shared, plugins, unseal_from_peers, .. } = preview;
        let plugins = self.cluster_plugins(&shared, plugins)?;

        let node = self.addresses(invitation.addresses())?;
        let SharedSettings { storage, ha_storage, seal, .. } = &shared;
        let storage = self.inherited_storage(storage, &plugins, ha_storage.is_some(), &node.id)?;
        let ha_storage = self.inherited_lock(ha_storage.as_ref(), &plugins, &node.id)?;
        self.check_space(&storage, ha_storage.as_ref())?;

        // A seal that has proved the cluster's key is kept, unless the cluster loads its seal from
        // a plugin. The node then needs that plugin too.
        let inherits_seal = proven_seal.is_none() || plugins.seal.is_some();
        let seal = match seal {
            Some(seal) if inherits_seal && role != Role::Witness => {
                Some(self.cluster_seal(seal, &plugins, proven_seal.as_ref(), &invitation)?)
            }
            _ => proven_seal,
        };
        let tls = self.certificate(&node, Some(&shared))?;
        let duties = self.inherited_duties(role, &shared);
        let plan = Plan {
            role,
            topology: None,
            node,
            storage,
            ha_storage,
            seal,
            unseal_from_peers: unseal_from_peers && role != Role::Witness,
            tls,
            keys: None,
            origin: Origin::New,
            is_test_copy: false,
            duties,
        };

        sharing::check(self.wizard, &plan, &invitation, Source::Plan)?;
        Ok((plan, invitation))
    }

    /// Returns the intended cluster, from the number of machines and the failover of a pair.
    fn topology(&self) -> Outcome<Topology> {
        let count = match self.answers.text(NODES) {
            Some(given) => given.to_owned(),
            None if self.answers.has(PAIR) => "2".to_owned(),
            None => self.select(NODES, &SIZES, "3")?,
        };
        let count = count.parse::<u8>().ok().filter(|count| *count > 0);
        let count = count.ok_or_else(|| self.answers.refuse(NODES, "must be from 1 to 255"))?;
        if count != 2 {
            self.answers.forbid(&[PAIR], "applies only to two machines; remove it or -nodes")?;
            return Ok(if count == 1 { Topology::Single } else { Topology::ThreeOrMore });
        }

        let default = if self.is_shared_storage_given() { "shared" } else { "witness" };
        Ok(match self.select(PAIR, &PAIRS, default)?.as_str() {
            "shared" => Topology::PairWithSharedStorage,
            "take-over" => Topology::PairWithTakeOver,
            _ => Topology::PairWithWitness,
        })
    }

    fn check_disk(&self, folder: &Path) -> Outcome {
        let outcome = self.dialog.during("Checking the disk", |_| checks::disk(folder));
        self.report(outcome).map_err(|problem| Failure::Local(sentence(&problem)))
    }

    /// Fails if a clustered storage or HA lock would lack the disk space for its start.
    fn check_space(&self, storage: &Selection, lock: Option<&Selection>) -> Outcome {
        let clustered = lock.into_iter().chain([storage]).find(|it| it.is_clustered());
        let Some(storage) = clustered else { return Ok(()) };

        let folder = self.layout.data_folder();
        let disk = folder.ancestors().find_map(|path| rustix::fs::statvfs(path).ok());
        match disk.map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) >> 20) {
            Some(free) if free < RAFT_FREE_MIB_MIN => Err(Failure::Local(format!(
                "The storage {} needs {RAFT_FREE_MIB_MIN} MiB to start, and {} has {free} MiB; \
                 free some space, or use another disk.",
                storage.kind,
                folder.display()
            ))),
            _ => Ok(()),
        }
    }

    /// Shows the result of a check that has passed, or returns its problem.
    fn report(&self, outcome: checks::Finding) -> Result<(), String> {
        match outcome.severity {
            Severity::Problem | Severity::Outage => return Err(outcome.message()),
            Severity::Warning => self.dialog.warn(&sentence(&outcome.message())),
            // The message of a provider begins with its stanza, such as `seal "static"`.
            Severity::Note
                if outcome.message().split(' ').nth(1).is_some_and(|it| it.starts_with('"')) =>
            {
                self.dialog.step(&format!("The {}.", outcome.message()));
            }
            Severity::Note | Severity::Skipped => self.dialog.step(&sentence(&outcome.message())),
        }
        Ok(())
    }

    /// Returns the answer to a question, as `check` parses it. The answer is the given one, a typed
    /// one, or the default.
    ///
    /// If `check` rejects a typed answer, the question is asked again.
    fn checked_answer<T>(
        &self,
        question: &Question,
        default: &str,
        check: impl Fn(&str) -> Result<T, String>,
    ) -> Outcome<T> {
        let given = self.answers.text(question);
        if given.is_some() || !self.dialog.asks() {
            return check(given.unwrap_or(default)).map_err(|it| self.answers.refuse(question, it));
        }
        loop {
            match check(&self.dialog.text(question.prompt, question.help, default)?) {
                Ok(value) => return Ok(value),
                Err(problem) => self.dialog.reject(&sentence(&problem)),
            }
        }
    }

    /// Returns the value of the given choice, the selected one, or the default.
    fn select(
        &self,
        question: &Question,
        choices: &[Choice<'_>],
        default: &str,
    ) -> Outcome<String> {
        let values: Vec<&str> = choices.iter().map(|choice| choice.value).collect();
        let value = match (self.answers.text(question), values.as_slice()) {
            (Some(given), _) => given,
            (None, [only]) => *only,
            (None, [_, ..]) if self.dialog.asks() => {
                return self.dialog.choose(question.prompt, question.help, choices, default);
            }
            (None, _) => default,
        };

        if values.contains(&value) {
            return Ok(value.to_owned());
        }
        let problem = format!("{value:?} is not possible here; give one of: {}", values.join(", "));
        Err(self.answers.refuse(question, problem))
    }
}
