//! `version` and `print token`: commands that send no request.

use terminal::{Args, Arguments, Command, Failure, Globals, Outcome, out};

use crate::session::Session;

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "version",
        summary: "Print the version of this binary",
        usage: "",
        about: "Prints the version of this binary. For a running server's version, use \
                \"strongroom status\".",
        examples: &[("Which version is this?", "strongroom version")],
        flags: &[],
        globals: Globals::None,
        arguments: Arguments::Exactly(0),
        run: version,
    },
    Command {
        name: "print token",
        summary: "Print the token that commands would use",
        usage: "",
        about: "Prints the token from the environment, or else the one that \"strongroom login\" \
                stored.",
        examples: &[(
            "Use the token with another tool:",
            "curl -H \"X-Vault-Token: $(strongroom print token)\" …",
        )],
        flags: &[],
        globals: Globals::None,
        arguments: Arguments::Exactly(0),
        run: print_token,
    },
];

fn version(_args: &Args) -> Outcome {
    out::line(&format!("Strongroom v{} ({})", env!("CARGO_PKG_VERSION"), crate::COMMIT));
    Ok(())
}

fn print_token(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    match &session.client().settings().token {
        Some(token) => {
            out::line(token.expose());
            Ok(())
        }
        None => Err(Failure::local("No token found")),
    }
}
