//! `operator setup`: turns this machine into a node of a cluster.
//!
//! `questions` is the table behind prompts, flags and the answer file. `interview` checks the
//! answers and returns a `Plan`, without changing anything. `first`, `adopt` and `join` carry the
//! plan out. They store it first (`record`), and each of their steps can be repeated, so the same
//! command finishes an interrupted run. `rejoin` enrolls a finished node again.

mod access;
mod adopt;
mod answer_file;
mod answer_value;
mod answers;
mod configuration;
mod dialog;
mod edited;
mod emergency;
mod existing;
mod files;
mod first;
mod interrupt;
mod interview;
mod join;
mod keys;
mod layout;
mod local_node;
mod plan;
mod plugin_secrets;
mod questions;
mod record;
mod rejoin;
mod report;
mod service;
mod sharing;
mod snapshot_seal;
mod static_key;
mod theme;
mod unseal;
mod wording;

use std::sync::OnceLock;

use terminal::{Args, Arguments, Command, Failure, Flag, Format, Globals, Outcome, globals};
use tokio::runtime::{self, Runtime};

pub use self::access::{AskCode, LogIn, PasswordLogin};
use self::{
    answers::Answers,
    dialog::Dialog,
    layout::Layout,
    plan::{Origin, Plan, Role},
    questions::{DRY_RUN, IMPORTED, YES},
    record::Record,
    rejoin::Rejoin,
    snapshot_seal::ProvenKeys,
};

const ANSWERS: &[Flag] = &[Flag::text(
    "answers",
    "A file with answers, in HCL or JSON. Its keys are the names of the flags with underscores. \
     Flags override the file.",
)];

/// Returns the command `operator setup`. `run` calls [`setup`] with the login code of the CLI.
pub const fn command(run: fn(&Args) -> Outcome) -> Command {
    Command {
        name: "operator setup",
        summary: "Set up this machine as a node of a cluster",
        usage: "[options]",
        about: "Asks a few questions, checks each answer, writes the configuration and starts the \
                server. The first node is initialized, and its keys are shown once. Each additional \
                node joins with a join token.\n\n\
                Without -dir, the command uses the package's directories and systemd unit, and \
                requires root. Each question is also a flag, and a key in an answer file.\n\n\
                The command is safe to rerun. It finishes an interrupted setup, starts a stopped \
                server, and changes nothing else.",
        examples: &[
            ("Answer the questions in the terminal:", "sudo strongroom operator setup"),
            (
                "Set up the first node non-interactively:",
                "sudo strongroom operator setup -first -address=10.0.0.1:8200 -yes",
            ),
            (
                "Add a node, which keeps all its files in one directory:",
                "strongroom operator setup -join=JOIN_TOKEN -dir=node-2 -yes",
            ),
            (
                "Rebuild a lost cluster from a snapshot:",
                "sudo strongroom operator setup -first -restore=backup.snap -as-original",
            ),
            (
                "Check an answer file and show the result:",
                "sudo strongroom operator setup -answers=node.hcl -dry-run",
            ),
        ],
        flags: &[questions::FLAGS, ANSWERS, globals::FORMAT],
        globals: Globals::None,
        arguments: Arguments::Exactly(0),
        run,
    }
}

/// The input and the surroundings of one run of the command.
struct Wizard {
    answers: Answers,
    dialog: Dialog,
    layout: Layout,
    format: Format,
    runtime: Runtime,
    providers: server::Catalog,
    log_in: LogIn,
    /// The keys that open the snapshot of `-restore`. A pipe or a key holder gives them only once.
    snapshot_keys: OnceLock<ProvenKeys>,
}

/// Runs `operator setup`.
pub fn setup(args: &Args, log_in: LogIn) -> Outcome {
    let answers = Answers::read(args)?;
    let dialog = Dialog::open(answers.is(YES), answers.is(DRY_RUN))?;
    interrupt::watch()?;
    let outcome = Layout::choose(&answers, dialog).and_then(|layout| {
        let runtime = new_runtime()?;
        let providers = args.providers.clone();
        let (format, snapshot_keys) = (args.format, OnceLock::new());
        run(&Wizard { answers, dialog, layout, format, runtime, providers, log_in, snapshot_keys })
    });
    outcome.inspect_err(|failure| dialog.abort(failure))
}

fn new_runtime() -> Outcome<Runtime> {
    let built = runtime::Builder::new_current_thread().enable_all().build();
    built.map_err(|error| Failure::Local(format!("cannot start the runtime: {error}")))
}

/// Continues an earlier run, or interviews the operator and sets up a new node.
fn run(wizard: &Wizard) -> Outcome {
    // A new node has no folder to lock yet. It is created only after the interview, which changes
    // nothing.
    let lock = record::lock_existing(&wizard.layout)?;
    if let Some(record) = Record::load(&wizard.layout)? {
        return resume(wizard, record);
    }

    existing::refuse_other_server(&wizard.layout, wizard.answers.is(IMPORTED))?;
    let (plan, invitation) = interview::run(wizard)?;
    if wizard.answers.is(DRY_RUN) {
        return report::dry_run(wizard, &plan);
    }
    if wizard.dialog.asks() {
        wizard.dialog.note("Summary", &report::summary(&wizard.layout, &plan));
        if !wizard.dialog.confirm("Set up this node now?", "", true)? {
            return Err(dialog::cancelled());
        }
    }

    interrupt::changes_begin();
    let _lock = match lock {
        Some(lock) => lock,
        None => record::lock_new(&wizard.layout)?,
    };
    let record = Record::create(&wizard.layout, plan)?;
    match invitation {
        None if record.plan.origin == Origin::New => first::begin(wizard, record),
        None => adopt::begin(wizard, record),
        Some(invitation) => join::begin(wizard, record, &invitation),
    }
}

/// Continues with a node that an earlier run has set up, completely or in part.
fn resume(wizard: &Wizard, mut record: Record) -> Outcome {
    // The record does not store the properties of providers.
    record.plan.storage.properties = edited::recorded_properties(wizard, &record.plan.storage);
    if let Some(lock) = &mut record.plan.ha_storage {
        lock.properties = edited::recorded_properties(wizard, lock);
    }

    let credential = interview::given_credential(&wizard.answers)?;
    let former_url = record.plan.url();
    if record.is_finished {
        edited::follow(wizard, &mut record.plan, credential.is_some());
    }
    let has_moved = record.plan.url() != former_url;
    // A credential for a finished node may mean that the node must enroll again.
    let rejoin = match &credential {
        Some(credential) if record.is_finished => {
            Rejoin::needed(wizard, &record, credential, has_moved)?
        }
        _ => None,
    };

    existing::refuse_other_answers(wizard, &record, credential.as_ref(), rejoin.is_some())?;
    if record.is_finished {
        existing::refuse_missing_files(&wizard.layout, &record.plan, rejoin.is_some())?;
    }
    if wizard.answers.is(DRY_RUN) {
        return report::dry_run_again(wizard, &record);
    }

    interrupt::changes_begin();
    if let Some((rejoin, credential)) = rejoin.zip(credential) {
        return rejoin.run(wizard, record, credential);
    }
    if record.is_finished {
        return start_again(wizard, &record.plan);
    }

    wizard.dialog.step("An earlier run was interrupted. This run finishes it.");
    match record.plan.role {
        Role::First if record.plan.origin == Origin::New => first::resume(wizard, record),
        Role::First => adopt::resume(wizard, record),
        Role::Member | Role::Witness => join::finish(wizard, record),
    }
}

/// Starts the server of a finished node, unless it runs.
fn start_again(wizard: &Wizard, plan: &Plan) -> Outcome {
    wizard.dialog.step(&format!("The node {} is already set up.", plan.node_name()));
    // An earlier run may have ended before it deleted the saved keys.
    keys::forget(&wizard.layout)?;
    configuration::install_node_file(&wizard.layout, plan)?;
    let node = local_node::LocalNode::new(wizard, plan)?;
    node.start()?;

    if plan.unseal_from_peers {
        node.wait_for_peers();
    }
    // A first node may know only its own address, which answers for the cluster once it is unsealed.
    unseal::if_possible(wizard, plan, &node)?;
    if node.is_unsealed() && join::is_about_to_join_lock(wizard, plan, &node)? {
        join::wait_for_lock(wizard, plan, &node)?;
    }
    // `false`: this run has not added the second node of a pair.
    report::node(wizard, plan, &node, false)
}
