//! `operator move`: moves a running cluster to other nodes.
//!
//! The command keeps no state. It reads the roles of both clusters, and so finds the step at which
//! an earlier run has ended. `pair.rs` connects to both, `join.rs` makes the new cluster a DR
//! secondary, and `steps.rs` waits for the copy, compares and switches.

mod join;
mod pair;
mod steps;

use serde_json::json;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out,
    show::{self, Document, text::printable},
};

use self::pair::{Pair, Stage};
use super::{ALLOW_UNSAVED, REJECT_LOSSES, YES, confirm, state::Kind};

pub(super) const COMMAND: Command = Command {
    name: "operator move",
    summary: "Move a live cluster to another storage backend or seal",
    usage: "[options] -to=ADDRESS",
    about: "Moves all data to a new cluster without stopping clients. The command checks the \
            limits of the new storage backend, copies the data, compares it, and switches over. \
            Before the switch, it shows each setting, seal and service in which the new nodes \
            differ. Tokens, leases and schedules stay valid. The old nodes then relay all requests \
            to the new ones.\n\n\
            The new cluster must be initialized, unsealed and empty. After an interruption, run \
            the command again. To switch back, swap the two addresses.",
    examples: &[
        (
            "Move to a new cluster:",
            "strongroom operator move -to=https://new.example.com:8200 -to-token=@new-root.token",
        ),
        (
            "Switch back:",
            "strongroom operator move -address=https://new.example.com:8200 \
             -to=https://old.example.com:8200",
        ),
    ],
    flags: &[&[
        Flag::text("to", "The API address of the new cluster."),
        Flag::text(
            "to-token",
            "The root token of the new cluster, until it has joined. @FILE reads it from a file, \
             and - reads it from standard input.",
        ),
        Flag::text("to-ca-cert", "The new cluster's CA certificate file, if it differs."),
        Flag::boolean("prepare", "Copy, compare and check, but do not switch."),
        Flag::boolean("skip-compare", "Switch without a comparison."),
        Flag::text(
            "wait",
            "How long to wait for an unavailable cluster or replication link. The default is 1m.",
        ),
        ALLOW_UNSAVED,
        REJECT_LOSSES,
        YES,
    ]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run,
};

fn run(args: &Args) -> Outcome {
    // The flags that print a request, or the policy for it, cannot describe a whole move.
    // `docs/storage/move.md` has the policy that a move needs.
    if args.prints_requests() {
        return Err(Failure::local(
            "operator move sends many requests, and cannot print them. The manual has its policy.",
        ));
    }
    advance(args, &Pair::open(args)?)
}

/// Runs the remaining steps of the move.
fn advance(args: &Args, pair: &Pair) -> Outcome {
    let stage = pair.stage()?;
    let was_separate = matches!(stage, Stage::Separate);
    let id = match stage {
        Stage::Switched => return finish(args, pair, None),
        Stage::Joined(id) => id,
        Stage::Separate => match link(args, pair) {
            // The server may still complete the join of an interrupted run, and then rejects our
            // requests. In that case, continue from the new stage.
            Err(Failure::Remote(_))
                if matches!(join::settled_stage(pair), Ok(Stage::Joined(_))) =>
            {
                return advance(args, pair);
            }
            linked => linked?,
        },
    };

    steps::copy(pair, &id)?;
    steps::print_warnings(pair, &id)?;
    if !args.flags.is("skip-compare") {
        steps::compare(pair, &id)?;
    }
    let warnings = steps::check_switch(pair, &id)?;

    if args.flags.is("prepare") {
        print_prepared(args, &id, &warnings);
        return Ok(());
    }

    // If the clusters were separate, `link` has already asked for the confirmation.
    if !was_separate {
        confirm(args, &consequences(args, pair, ""))?;
    }
    steps::switch(pair, &id)?;
    finish(args, pair, Some(&warnings))
}

/// Checks both clusters, asks for confirmation, and makes the new cluster a DR secondary. Returns
/// the secondary's ID.
fn link(args: &Args, pair: &Pair) -> Outcome<String> {
    join::check_old_cluster(pair)?;
    let limits = join::check_new_cluster(args, pair)?;

    let loss = "This deletes all policies and tokens of the new cluster.\n";
    confirm(args, &consequences(args, pair, loss))?;
    join::check_limits(pair, &limits)?;

    // The confirmation and the check of the limits may have taken minutes, so check again.
    join::check_new_cluster(args, pair)?;
    join::join(args, pair)
}

fn print_prepared(args: &Args, id: &str, warnings: &[String]) {
    let text = format!(
        "Success! The new cluster has the data, and receives each commit as the DR secondary \
         {id:?}.\n\
         To switch, run the command again without -prepare.{}",
        closing_line(Some(warnings))
    );
    let result = json!({ "moved": false, "new_id": id, "warnings": warnings });
    show::output(args, &text, &Document::Leaf(result));
}

/// Returns the last line of the result, from which scripts learn of warnings. `warnings` is `None`
/// if an earlier run has switched.
fn closing_line(warnings: Option<&[String]>) -> String {
    match warnings {
        None => "\n\nAn earlier run has switched.".to_owned(),
        Some([]) => String::new(),
        Some([_]) => "\n\nDone, with 1 warning.".to_owned(),
        Some(all) => format!("\n\nDone, with {} warnings.", all.len()),
    }
}

fn consequences(args: &Args, pair: &Pair, loss: &str) -> String {
    let action = if args.flags.is("prepare") { "is copied" } else { "moves" };
    format!("{loss}The cluster at {} {action} to {}.", pair.old.description, pair.new.description)
}

/// Waits for the end of the switch, and prints the next steps. `warnings` is `None` if an earlier
/// run has switched.
fn finish(args: &Args, pair: &Pair, warnings: Option<&[String]>) -> Outcome {
    steps::await_relay(pair)?;

    let status = pair.new.status().map_err(Failure::Remote)?;
    let old_id = printable(&pair.old.status().map_err(Failure::Remote)?.of(Kind::Dr).secondary_id);

    let old = pair.old.address();
    let new = pair.new.address();
    let at_new = format!("-address={new}{}", pair.new.authority_flag("ca-cert"));
    let mut to_old = format!("-to={old}");
    if args.flags.non_empty("to-ca-cert").is_some() && !to_old.starts_with("-to=http://") {
        let flag = pair.old.authority_flag("to-ca-cert");
        to_old += if flag.is_empty() { " -to-ca-cert=FILE" } else { &flag };
    }

    // If the old cluster is the only secondary, replication can end. Otherwise only its link is
    // removed.
    let last = match status.of(Kind::Dr).secondaries.len() {
        1 => format!("disable {at_new} -kind=dr"),
        _ => format!("remove {at_new} -kind=dr {old_id}"),
    };

    let text = format!(
        "Success! The cluster has moved to {new}. The old nodes relay all requests. Next:\n\n  \
         1. Send the clients to the new address, and save a snapshot there.\n  \
         2. Stop the old nodes.\n  \
         3. strongroom operator replication {last}\n\n\
         Before step 2, you can switch back:\n\n    \
         strongroom operator move {at_new} {to_old}{}",
        closing_line(warnings)
    );
    let result = json!({ "moved": true, "old_id": old_id, "warnings": warnings });
    show::output(args, &text, &Document::Leaf(result));
    Ok(())
}

/// Prints the result of a step.
fn note(step: &str, result: &str) {
    out::note(&format!("{step:<8} {result}"));
}
