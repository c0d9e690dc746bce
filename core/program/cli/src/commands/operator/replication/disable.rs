//! `operator replication disable`: ends the role of a primary or a secondary.

use std::time::Duration;

use serde_json::json;
use terminal::{Args, Arguments, Command, Failure, Globals, Outcome};

use super::{Cluster, DR_TOKEN, KIND, YES, confirm, print_result, report, state::Mode};

const AFTER_MOVE_WARNING: &str = "This cluster has moved. Its clients would write to this copy, \
    and both clusters would revoke leases and rotate passwords. To end a move, stop these nodes, \
    and run the command on the new cluster.";
const RUNNING_PRIMARY_WARNING: &str = "Its primary still runs, and both clusters would rotate \
    the same passwords. To prevent that, first restart these nodes with -hold.";

pub(super) const COMMAND: Command = Command {
    name: "operator replication disable",
    summary: "Disable replication on the cluster",
    usage: "[options]",
    about: "On a primary, permanently disconnects all secondaries. On a secondary, disconnects \
            from the primary. The cluster keeps its data, and serves it on its own.",
    examples: &[("Disable disaster recovery:", "strongroom operator replication disable -kind=dr")],
    flags: &[&[KIND, DR_TOKEN, YES]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: disable,
};

fn disable(args: &Args) -> Outcome {
    let cluster = Cluster::open(args)?;
    // Any role can be disabled.
    let kind = cluster.kind(args, "does not replicate", |_| true)?;
    let state = cluster.before.of(kind);
    let mode = state.mode;
    let address = cluster.address();
    let word = kind.word();

    let (effect, next) = match mode {
        Mode::Primary => ("forgets all its secondaries", "Its secondaries keep their data."),
        Mode::Secondary => (
            "leaves its primary, and serves the data on its own",
            "Run \"strongroom operator replication remove ID\" on the primary.",
        ),
        Mode::Disabled => {
            return Err(Failure::Remote(format!("The cluster at {address} has no {word} role.")));
        }
    };

    let mut lines = vec![format!("The cluster at {address} {effect}.")];
    lines.extend(state.secondaries.iter().filter_map(report::relay_warning));
    if state.relays {
        lines.push(AFTER_MOVE_WARNING.to_owned());
    } else if mode == Mode::Secondary && state.is_connected() {
        lines.push(RUNNING_PRIMARY_WARNING.to_owned());
    }
    confirm(args, &format!("{}\nA new link needs a full copy.", lines.join("\n")))?;

    let path = format!("{}/disable", mode.name());
    cluster.change("Error disabling replication", kind, &path, json!({}))?;
    let text = format!("Success! Disabled {word} replication. {next}");
    // Without a waiting time, `wait` reads the new state once.
    print_result(args, &text, &cluster.wait(kind, Duration::ZERO, |_| true)?);
    Ok(())
}
