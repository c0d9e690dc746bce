//! `operator replication join` and `update-primary`: let a secondary follow a primary.

use std::time::Duration;

use serde_json::json;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, pairs, pasted, show::text,
};

use super::{
    ALLOW_UNSAVED, Cluster, DR_TOKEN, KIND, REJECT_LOSSES, YES, chosen_kind, confirm,
    follow_request, leases, print_result, report,
    state::{Kind, Mode, State},
    wait_time,
};
use crate::prompt;

/// Default of `-wait`.
const WAIT: Duration = Duration::from_mins(10);
/// The label before the token in the output of `add`.
const TOKEN_LABEL: &str = "Activation Token:";

const WAIT_FLAG: Flag = Flag::text(
    "wait",
    "How long to wait for the cluster to sync. The default is 10m, and 0 does not wait.",
);

pub(super) const JOIN: Command = Command {
    name: "operator replication join",
    summary: "Make the cluster a secondary, and delete its data",
    usage: "[options] [TOKEN]",
    about: "Makes an initialized and unsealed cluster a secondary of the primary that issued the \
            activation token. This deletes all its secrets, policies and tokens. The cluster keeps \
            its seal and its unseal or recovery keys. It saves its data first, and the command \
            prints how to undo the join.\n\n\
            Without TOKEN, the command prompts for it. @FILE reads it from a file, and - reads it \
            from standard input. All three keep the token out of the process list.\n\n\
            The command waits for the initial sync. If the sync does not finish in time, it \
            continues on the server, and the exit code is 2.",
    examples: &[
        ("Join, and paste the token:", "strongroom operator replication join"),
        ("Join in a script:", "strongroom operator replication join -yes @east.token"),
    ],
    flags: &[&[
        Flag::text("kind", "dr or performance. The default is the token's kind."),
        ALLOW_UNSAVED,
        REJECT_LOSSES,
        WAIT_FLAG,
        YES,
    ]],
    globals: Globals::Format,
    arguments: Arguments::Between(0, 1),
    run: join,
};

pub(super) const UPDATE_PRIMARY: Command = Command {
    name: "operator replication update-primary",
    summary: "Point a secondary to a new or restored primary",
    usage: "[options] [TOKEN]",
    about: "Reconnects a secondary, and permits it to discard the commits that its primary does \
            not have. Use it after an unplanned promotion, after a drill, and after a restore of \
            the primary. The secondary saves its data first, and the command prints how to bring \
            that data back.\n\n\
            A secondary that the primary does not know needs a new activation token as TOKEN. \
            @FILE reads it from a file, and - reads it from standard input.",
    examples: &[
        (
            "Follow a cluster that was promoted:",
            "strongroom operator replication update-primary -primary=https://east.example.com:8201",
        ),
        (
            "Let a former primary discard its last commits:",
            "strongroom operator replication update-primary -dr-token=@operation.token",
        ),
    ],
    flags: &[&[
        KIND,
        Flag::list(
            "primary",
            "The cluster addresses of the new primary. By default, the known addresses are kept.",
        ),
        DR_TOKEN,
        ALLOW_UNSAVED,
        REJECT_LOSSES,
        WAIT_FLAG,
        YES,
    ]],
    globals: Globals::Format,
    arguments: Arguments::Between(0, 1),
    run: update_primary,
};

fn join(args: &Args) -> Outcome {
    let chosen = chosen_kind(args)?;
    let time = wait_time(args, WAIT)?;
    let cluster = Cluster::open(args)?;
    let token = activation_token(args)?;
    let kind = chosen.unwrap_or_else(|| kind_of(&token));

    let address = cluster.address();
    let word = kind.word();
    let leases =
        leases::warning(args, &cluster.session).map(|it| format!("\n{it}")).unwrap_or_default();
    confirm(
        args,
        &format!(
            "The cluster at {address} becomes a {word} secondary.\n\
             This deletes all its secrets, policies and tokens, including yours.{leases}"
        ),
    )?;

    let request = follow_request(args, kind, "enable", json!({ "token": token }));
    cluster.follow("Error joining", &request)?;

    let next = match kind {
        Kind::Dr => {
            "It serves no clients until it is promoted. A promotion needs an operation token: create\n\
             a batch token on the primary now, or run \"strongroom operator generate-root -dr-token\"\n\
             with the keys of this cluster when you need one."
        }
        Kind::Performance => {
            "Log in with an auth method of the primary, or use an orphan batch token of the primary.\n\
             Without both, set disable_unauthed_generate_root_endpoints = false in a listener, restart,\n\
             and run \"strongroom operator generate-root\" with the keys of this cluster."
        }
    };
    finish(args, &cluster, kind, time, next)
}

fn update_primary(args: &Args) -> Outcome {
    let time = wait_time(args, WAIT)?;
    let addresses: Vec<_> = args.flags.list("primary").into_iter().map(pasted::clean).collect();
    let body = match (args.arguments.is_empty(), addresses.is_empty()) {
        (true, true) => json!({}),
        (true, false) => json!({ "update_primary_addrs": addresses }),
        (false, true) => json!({ "token": activation_token(args)? }),
        (false, false) => return Err(Failure::local("Give either -primary or a token, not both")),
    };

    let cluster = Cluster::open(args)?;
    let kind = cluster.kind_with_role(args, Mode::Secondary)?;
    let address = cluster.address();
    confirm(
        args,
        &format!("The cluster at {address} discards all commits that its primary does not have."),
    )?;

    let request = follow_request(args, kind, "update-primary", body);
    cluster.follow("Error updating the primary", &request)?;
    finish(args, &cluster, kind, time, "")
}

/// Returns the activation token from the argument, a file, a pipe or the terminal. The text may be
/// the whole output of `add`.
fn activation_token(args: &Args) -> Outcome<String> {
    let text = match args.arguments.first() {
        Some(word) => pairs::read_text(word).map_err(Failure::Local)?,
        None => match prompt::piped()? {
            Some(text) => text,
            None if args.flags.is("non-interactive") => String::new(),
            None => {
                let question = "Activation Token (will be hidden): ";
                prompt::secret(question, "activation token", "give it as @FILE")?
            }
        },
    };

    let text = text.replace('\r', "");
    // An empty line follows the token. A terminal may have broken the token into several lines.
    let labelled = text.split_once(TOKEN_LABEL).and_then(|(_, rest)| rest.split("\n\n").next());
    let json = serde_json::from_str(&text).map(|output| text::of_member(&output, "token"));
    let token = pasted::clean(labelled.or(json.as_deref().ok()).unwrap_or(&text));

    if token.is_empty() {
        return Err(Failure::local(
            "The activation token is empty. Create one on the primary with \"strongroom operator \
             replication add ID\".",
        ));
    }
    Ok(token.to_owned())
}

/// Returns the kind of an activation token, which its prefix shows. The server checks the token
/// itself.
fn kind_of(token: &str) -> Kind {
    if token.contains("srperf1_") { Kind::Performance } else { Kind::Dr }
}

/// Waits until the cluster follows its primary, and prints the result with the advice `next`.
fn finish(args: &Args, cluster: &Cluster, kind: Kind, time: Duration, next: &str) -> Outcome {
    let state = cluster.wait(kind, time, State::follows)?;
    let role = format!("the {} secondary {:?}", kind.word(), state.secondary_id);
    let watch = "Watch it with \"strongroom operator replication status\".";
    let text = if state.follows() {
        format!("Success! This cluster is {role}, and has the data of its primary.")
    } else {
        format!("This cluster is {role}. {}\n{watch}", report::obstacles(&state))
    };

    print_result(args, format!("{text}\n\n{next}").trim_end(), &state);
    if state.follows() || time.is_zero() { Ok(()) } else { Err(Failure::Exit(2)) }
}
