//! Protects what is already on this machine: another server, its data, or a node with other
//! answers.

use std::{fs, path::PathBuf};

use server::peer::Credential;
use terminal::{Failure, Outcome};

use super::{
    Wizard, configuration, files,
    interview::{self, addresses},
    layout::{self, Layout, SERVICE},
    plan::{Origin, Plan, Role, Selection},
    questions::{
        ADDRESS, AS_ORIGINAL, AUDIT_LOG, CLUSTER_ADDRESS, DAILY_SNAPSHOTS, FIRST, HA_STORAGE,
        HA_STORAGE_SETTING, IMPORTED, JOIN, JOIN_ADDRESS, KEY_SHARES, KEY_THRESHOLD, KV, NODE_ID,
        Question, RESTORE, SEAL, SEAL_SETTING, STORAGE, STORAGE_SETTING, TEST_COPY, TLS,
        TLS_CERT_FILE, TLS_KEY_FILE, TLS_NAME, TLS_PKCS12_FILE, TLS_SETTING, UNSEAL_FROM_PEERS,
        WITNESS,
    },
    record::Record,
};

const FIRST_NODE: &str = "as the first node of a cluster";
/// Keys that no other file in the configuration folder may have: those that the wizard's
/// configuration sets, and those that reveal an answer file.
const OWN_KEYS: [&str; 10] = [
    "storage",
    "backend",
    "ha_storage",
    "listener",
    "seal",
    "api_addr",
    "cluster_addr",
    "first",
    "join",
    "join_address",
];

/// Fails if a new node would replace a configuration, or take over data that is not `imported`.
pub(super) fn refuse_other_server(layout: &Layout, imported: bool) -> Outcome {
    let remedy = "move it away, or give another folder with -dir";
    if let Some(folder) = folder_in_use(layout, imported)? {
        let folder = folder.display();
        return Err(Failure::Local(format!(
            "{folder} has data of another server; stop that server and {remedy}."
        )));
    }

    if !configuration::is_replaceable(layout)? {
        let file = layout.config_file();
        return Err(Failure::Local(format!(
            "{} has a configuration that this command must not replace; {remedy}.",
            file.display()
        )));
    }

    if layout.is_packaged() {
        return refuse_other_service(layout);
    }
    let ca_file = layout.ca_file();
    if ca_file.exists() {
        return Err(Failure::Local(format!("{} already exists; {remedy}.", ca_file.display())));
    }
    Ok(())
}

/// Returns the first folder that has data of another server. `imported` data does not count.
fn folder_in_use(layout: &Layout, imported: bool) -> Outcome<Option<PathBuf>> {
    // The unchanged configuration of the package keeps its data in the folder "raft".
    let of_package = layout.state_folder.join("raft");
    if layout.is_packaged() && files::has_content(&of_package) {
        return Ok(Some(of_package));
    }

    if !imported && files::has_content(&layout.data_folder()) {
        return Ok(Some(layout.data_folder()));
    }
    Ok(layout.enrollment()?.map(|_| layout.peer_path()))
}

/// Fails if the unit runs, or would read a second file with the same keys.
fn refuse_other_service(layout: &Layout) -> Outcome {
    if layout::output("systemctl", &["is-active", SERVICE]).is_some() {
        return Err(Failure::Local(format!(
            "The unit {SERVICE} already runs with another configuration; stop it with \"systemctl \
             stop {SERVICE}\", or give a folder with -dir."
        )));
    }

    for entry in fs::read_dir(&layout.config_folder).into_iter().flatten().flatten() {
        let path = entry.path();
        let is_read = path.extension().is_some_and(|end| end == "hcl" || end == "json");
        if !is_read || !path.is_file() || path == layout.config_file() {
            continue;
        }

        let body = hcl::parse(&files::read(&path)?.unwrap_or_default()).unwrap_or_default();
        if let Some(key) = OWN_KEYS.iter().find(|key| body.last(key).is_some()) {
            return Err(Failure::Local(format!(
                "The server would read {}, whose key {key} conflicts with the new configuration; \
                 move the file out of this folder.",
                path.display()
            )));
        }
    }
    Ok(())
}

/// Fails if a finished node has lost its configuration or its data. Its server would start empty.
/// A Raft node that `rejoins` gets the data from its cluster.
pub(super) fn refuse_missing_files(layout: &Layout, plan: &Plan, rejoins: bool) -> Outcome {
    let data = layout.storage_folder(&plan.storage);
    let lacks_data = plan.storage.is_local() && !files::has_content(&data);
    let is_clustered = plan.storage.is_clustered();

    let (lost, remedy) = if configuration::is_replaceable(layout)? {
        (layout.config_file(), "restore it")
    } else if lacks_data && !is_clustered {
        (data, "restore it")
    } else if lacks_data && !rejoins {
        (data, "remove the node from its cluster and give -join with a new join token")
    } else {
        return Ok(());
    };
    Err(Failure::Local(format!(
        "The node {} has lost the content of {}; {remedy}, or, {}.",
        plan.node_name(),
        lost.display(),
        layout.how_to_start_anew()
    )))
}

/// Fails if an answer differs from the node that an earlier run has set up. A node that `rejoins` may
/// use its credential.
pub(super) fn refuse_other_answers(
    wizard: &Wizard,
    record: &Record,
    credential: Option<&Credential>,
    rejoins: bool,
) -> Outcome {
    let Wizard { answers, layout, .. } = wizard;
    let plan = &record.plan;
    let changed = other_role(wizard, record, credential, rejoins)?
        .or_else(|| other_data(wizard, plan))
        .or_else(|| other_value(wizard, plan))
        .or_else(|| other_setting(wizard, plan));
    let Some(Difference { question, fact }) = changed else { return Ok(()) };

    if plan.is_test_copy && [AS_ORIGINAL.flag, TEST_COPY.flag].contains(&question.flag) {
        let problem = "this node is already set up as a test copy; to make it the original, stop \
                       the old cluster and run \"strongroom operator hold release\"";
        return Err(answers.refuse(question, problem));
    }

    let then = match question.flag == ADDRESS.flag {
        true => " and add -join with a join token from \"operator peer create -node-id=ID\"",
        false => "",
    };
    Err(answers.refuse(
        question,
        format!(
            "this node is already set up {fact}, and the command does not change it; edit \
             {}{then}, or, {}",
            layout.config_file().display(),
            layout.how_to_start_anew()
        ),
    ))
}

/// A question whose answer differs from the record.
struct Difference {
    question: &'static Question,
    /// The end of the sentence "This node is already set up …".
    fact: String,
}

impl Difference {
    fn new(question: &'static Question, fact: impl Into<String>) -> Self {
        Self { question, fact: fact.into() }
    }
}

/// Compares the role of the node, and the cluster of the credential.
fn other_role(
    wizard: &Wizard,
    record: &Record,
    credential: Option<&Credential>,
    rejoins: bool,
) -> Outcome<Option<Difference>> {
    let enrolled = wizard.layout.enrollment()?.map(|enrollment| enrollment.cluster_id);
    let (others, fact): (&[&Question], _) = match record.plan.role {
        // A finished first node may enroll again, like any member.
        Role::First if record.is_finished => (&[JOIN_ADDRESS, WITNESS], FIRST_NODE),
        Role::First => (&[JOIN, JOIN_ADDRESS, WITNESS], FIRST_NODE),
        Role::Member => (&[FIRST, WITNESS], "as a node that has joined a cluster"),
        Role::Witness => (&[FIRST, JOIN_ADDRESS], "as a witness"),
    };
    if let Some(question) = others.iter().find(|question| wizard.answers.has(question)) {
        return Ok(Some(Difference::new(question, fact)));
    }

    let own = enrolled.as_deref().or(record.cluster_id.as_deref());
    let is_other = !rejoins && credential.is_some_and(|it| Some(it.cluster_id()) != own);
    Ok(is_other.then(|| Difference::new(JOIN, "as a node of another cluster")))
}

/// Compares the origin of the data, and the optional features.
fn other_data(wizard: &Wizard, plan: &Plan) -> Option<Difference> {
    let answers = &wizard.answers;
    let snapshot = answers.text(RESTORE).map(|path| layout::absolute(path).map(Origin::Snapshot));
    if snapshot.is_some_and(|given| given.as_ref() != Ok(&plan.origin)) {
        return Some(Difference::new(RESTORE, "with other data"));
    }

    let stored = [
        (IMPORTED, plan.origin == Origin::Import),
        (TEST_COPY, plan.is_test_copy),
        (AS_ORIGINAL, matches!(plan.origin, Origin::Snapshot(_)) && !plan.is_test_copy),
        (UNSEAL_FROM_PEERS, plan.unseal_from_peers),
        (AUDIT_LOG, plan.duties.audit_log),
        (DAILY_SNAPSHOTS, plan.duties.daily_snapshots),
        (KV, plan.duties.mounts_kv),
    ];
    let differs = |(question, stored): &(&Question, bool)| {
        answers.text(question).is_some() && answers.is(question) != *stored
    };
    let (question, stored) = stored.into_iter().find(differs)?;
    Some(Difference::new(question, format!("with -{}={stored}", question.flag)))
}

/// Compares the addresses, the names, the types of the providers and the numbers of keys.
fn other_value(wizard: &Wizard, plan: &Plan) -> Option<Difference> {
    let answers = &wizard.answers;
    for (question, endpoint) in [(ADDRESS, &plan.node.api), (CLUSTER_ADDRESS, &plan.node.cluster)] {
        let given = answers.text(question).map(|text| addresses::parse(text, endpoint.port));
        if given.is_some_and(|given| !given.is_ok_and(|given| given.bind == endpoint.bind)) {
            return Some(Difference::new(question, format!("with {}", endpoint.bind)));
        }
    }
    if answers.list(TLS_NAME).iter().any(|name| !plan.tls.names.contains(name)) {
        return Some(Difference::new(TLS_NAME, "with other names"));
    }

    let kind = |selection: Option<&Selection>| selection.map(|it| it.kind.clone());
    let stored = [
        (NODE_ID, Some(plan.node.id.clone())),
        (STORAGE, kind(Some(&plan.storage))),
        (HA_STORAGE, kind(plan.ha_storage.as_ref())),
        (SEAL, kind(plan.seal.as_ref())),
        (TLS, kind(Some(&plan.tls.source))),
        (KEY_SHARES, plan.keys.as_ref().map(|keys| keys.shares.to_string())),
        (KEY_THRESHOLD, plan.keys.as_ref().map(|keys| keys.threshold.to_string())),
    ];
    stored.into_iter().find_map(|(question, stored)| {
        let differs = Some(answers.text(question)?) != stored.as_deref();
        differs.then(|| {
            Difference::new(question, format!("with {}", stored.as_deref().unwrap_or("none")))
        })
    })
}

/// Compares the settings. The record has no secret values, so any such value matches.
fn other_setting(wizard: &Wizard, plan: &Plan) -> Option<Difference> {
    let answers = &wizard.answers;
    for question in [TLS_CERT_FILE, TLS_KEY_FILE, TLS_PKCS12_FILE] {
        let stored = plan.tls.source.settings.get(&question.key()).map(Into::into);
        if answers.text(question).is_some_and(|path| layout::absolute(path).ok() != stored) {
            return Some(Difference::new(question, "with another certificate"));
        }
    }

    let stored = [
        (STORAGE_SETTING, Some(&plan.storage)),
        (HA_STORAGE_SETTING, plan.ha_storage.as_ref()),
        (SEAL_SETTING, plan.seal.as_ref()),
        (TLS_SETTING, Some(&plan.tls.source)),
    ];
    for (question, selection) in stored {
        for (name, value) in answers.map(question) {
            if !selection.is_some_and(|stored| has_setting(stored, &name, &value)) {
                return Some(Difference::new(question, format!("with another value of {name}")));
            }
        }
    }
    None
}

/// Reports whether a given setting matches the recorded one. The record has no secret values, so
/// any value of a secret matches.
fn has_setting(stored: &Selection, name: &String, value: &str) -> bool {
    // The record has absolute paths, but does not say which settings are paths. So both readings of
    // the value are tried.
    let is_stored = |is_file| {
        let value = interview::with_absolute_path(name, value, is_file);
        stored.settings.get(name) == Some(&value.unwrap_or_default())
    };
    stored.secret_names.contains(name) || is_stored(false) || is_stored(true)
}
