//! `operator replication promote` and `demote`: give the role of the primary to another cluster.

use std::time::Duration;

use client::{ApiRequest, Reply};
use serde_json::{Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pasted, show::text::printable,
};

use super::{
    CLUSTER_ADDRESS, Cluster, DR_TOKEN, KIND, YES, confirm, print_result, report,
    state::{Kind, Mode, State},
    wait_time,
};

/// Default of `-wait`.
const WAIT: Duration = Duration::from_mins(2);

pub(super) const PROMOTE: Command = Command {
    name: "operator replication promote",
    summary: "Promote a secondary to primary",
    usage: "[options]",
    about: "Promotes a secondary to primary, after the loss of its primary or in a drill. Commits \
            that it has not received are lost. If the primary is available, \"demote -to\" \
            switches over without data loss.\n\n\
            A DR secondary needs a DR operation token. After the promotion, it accepts the tokens \
            of its former primary.",
    examples: &[(
        "Promote a DR secondary:",
        "strongroom operator replication promote -dr-token=@operation.token",
    )],
    flags: &[&[
        KIND,
        DR_TOKEN,
        CLUSTER_ADDRESS,
        Flag::boolean(
            "force",
            "Promote even if the secondary has a path filter, or is missing commits from a demoted \
             primary.",
        ),
        YES,
    ]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: promote,
};

pub(super) const DEMOTE: Command = Command {
    name: "operator replication demote",
    summary: "Demote the primary, or switch over to a secondary",
    usage: "[options]",
    about: "With -to, performs a planned switchover without data loss. The primary stops writing \
            and sends its last commits. The secondary then becomes the primary, and this cluster \
            follows it. If the switchover does not finish in time, it continues, and the exit code \
            is 2.\n\n\
            Without -to, the cluster stops writing, and follows the secondary that was or will be \
            promoted. Use this for a former primary that has returned. If it was away during \
            the promotion, it serves only logins and its own administration.",
    examples: &[
        (
            "Switch over to the secondary named east:",
            "strongroom operator replication demote -to=east",
        ),
        ("Demote a former primary:", "strongroom operator replication demote -kind=dr"),
    ],
    flags: &[&[
        KIND,
        Flag::text("to", "The ID of the secondary that becomes the primary."),
        Flag::text(
            "wait",
            "How long to wait for the switchover to finish. The default is 2m, and 0 does not \
             wait.",
        ),
        YES,
    ]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: demote,
};

fn promote(args: &Args) -> Outcome {
    let mut cluster = Cluster::open(args)?;
    let kind = cluster.kind_with_role(args, Mode::Secondary)?;
    print_differences(&mut cluster, kind, None);
    confirm(args, &risk_of_promotion(cluster.address(), kind, cluster.before.of(kind)))?;

    let body = json!({
        "primary_cluster_addr": args.flags.text("primary-cluster-addr"),
        "force": args.flags.is("force"),
    });
    cluster.change("Error promoting", kind, "secondary/promote", body)?;

    let state = cluster.wait(kind, WAIT, |state| state.mode == Mode::Primary)?;
    let others = match kind {
        Kind::Dr => format!("update-primary -primary={}", cluster_address(args, &cluster)),
        Kind::Performance => "update-primary TOKEN, with a token from \"add\"".to_owned(),
    };
    let before = cluster.before.of(kind);
    let end_of_test = if kind == Kind::Dr && before.is_connected() && !before.demoted {
        "\n\nTo end a test instead, run \"demote -kind=dr\" and then \"update-primary\" on this cluster."
    } else {
        ""
    };
    let text = format!(
        "Success! This cluster is the {} primary. Next:\n\n  \
         1. Send the clients to this cluster, and keep them away from the former primary.\n  \
         2. On each other secondary:  strongroom operator replication {others}\n  \
         3. On the former primary:    strongroom operator replication demote -kind={}{end_of_test}",
        kind.word(),
        kind.name()
    );
    print_result(args, &text, &state);
    Ok(())
}

/// Prints what would change for clients, while the operator can still decline. `successor` is the
/// secondary that becomes the primary, and `None` means this cluster.
fn print_differences(cluster: &mut Cluster, kind: Kind, successor: Option<&str>) {
    for line in report::differences(cluster.before.of(kind), successor, report::Switch::Promotion) {
        if !cluster.shown.contains(&line.message) {
            out::warning(&line.text);
            cluster.shown.push(line.message);
        }
    }
}

fn risk_of_promotion(address: &str, kind: Kind, state: &State) -> String {
    let risk = if state.demoted {
        "Make sure that no secondary was promoted since its demotion.".to_owned()
    } else if state.is_connected() {
        let work = match kind {
            Kind::Dr => "Until then, this cluster holds its rotations and lease revocations.",
            Kind::Performance => "Both also rotate the passwords of the same static roles.",
        };
        format!(
            "Its primary still runs. Unless that is demoted, both accept writes, which are never \
             merged.\n{work}\n\
             For a planned switch, run \"strongroom operator replication demote -to=ID\" on the primary."
        )
    } else {
        format!(
            "It lacks all commits after number {}, including revocations. Last contact: {}.\n\
             The former primary serves clients until it learns of the promotion, and then stops.",
            state.progress.last_remote_wal,
            report::last_contact_with_primary(state)
        )
    };

    format!("The cluster at {address} becomes a primary.\n{risk}")
}

/// Returns the address at which secondaries reach the cluster, or a placeholder.
fn cluster_address(args: &Args, cluster: &Cluster) -> String {
    let leader = cluster.session.send_once(&ApiRequest::get("sys/leader")).and_then(Reply::check);
    let reported = leader.as_ref().ok().and_then(|reply| reply.member("leader_cluster_address"));
    let address = args.flags.text("primary-cluster-addr").or(reported.and_then(Value::as_str));
    printable(address.filter(|address| !address.is_empty()).unwrap_or("CLUSTER_ADDR"))
}

fn demote(args: &Args) -> Outcome {
    let time = wait_time(args, WAIT)?;
    let mut cluster = Cluster::open(args)?;

    match args.flags.text("to").map(pasted::clean) {
        Some("") => Err(Failure::local("-to is empty. Give the ID of a secondary.")),
        Some(successor) => switch(args, &mut cluster, successor, time),
        None => demote_alone(args, &cluster),
    }
}

/// Runs `demote -to`: hands the primary's role to `successor`, and waits until this cluster follows
/// it.
fn switch(args: &Args, cluster: &mut Cluster, successor: &str, time: Duration) -> Outcome {
    let lack = format!("has no secondary {successor:?}");
    let kind = cluster.kind(args, &lack, |state| state.has_secondary(successor))?;
    let effect = effect_of_demotion(cluster, kind);
    print_differences(cluster, kind, Some(successor));
    confirm(args, &format!("{effect}\n{successor:?} becomes the primary."))?;

    cluster.change("Error demoting", kind, "primary/demote", json!({ "successor": successor }))?;
    let state = cluster.wait(kind, time, State::follows)?;

    let text = if state.follows() {
        format!(
            "Success! {successor:?} is the {} primary, and this cluster is its secondary {:?}.\n\
             No commit was lost. Send the clients to {successor:?}.",
            kind.word(),
            state.secondary_id
        )
    } else {
        format!(
            "This cluster is demoted, but does not follow {successor:?} yet. {}\n\
             Run \"strongroom operator replication status\" on both. If {successor:?} is lost, promote \
             this cluster again.",
            report::obstacles(&state)
        )
    };
    print_result(args, &text, &state);
    if state.follows() || time.is_zero() { Ok(()) } else { Err(Failure::Exit(2)) }
}

/// Runs `demote` without a successor.
fn demote_alone(args: &Args, cluster: &Cluster) -> Outcome {
    let kind = cluster.kind_with_role(args, Mode::Primary)?;
    let effect = effect_of_demotion(cluster, kind);
    confirm(args, &format!("{effect}\nNo secondary takes over by itself, unless you give -to."))?;
    cluster.change("Error demoting", kind, "primary/demote", json!({}))?;

    let state = cluster.wait(kind, WAIT, |state| state.mode == Mode::Secondary)?;
    let text = format!(
        "Success! This cluster is a {} secondary, and looks for the new primary.\n\
         If it has commits that the new primary lacks, it stops. To discard them, run:\n\n    \
         strongroom operator replication update-primary",
        kind.word()
    );
    print_result(args, &text, &state);
    Ok(())
}

fn effect_of_demotion(cluster: &Cluster, kind: Kind) -> String {
    let effect = match kind {
        Kind::Dr => "stops serving clients, and accepts only operation tokens",
        Kind::Performance => "stops writing shared data itself",
    };
    format!("The cluster at {} {effect}.", cluster.address())
}
