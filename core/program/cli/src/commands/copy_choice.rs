//! The choice of a command that brings in another cluster's data: a drill, or the real replacement.

use terminal::{Args, Failure, Outcome};

use crate::prompt;

const QUESTION: &str = "The data comes from another cluster. Is this a drill?\n  \
    drill     This cluster becomes a test copy, and changes no other systems.\n  \
    original  This cluster replaces the original, which must be stopped. It rotates\n            \
    passwords, and drops the database users of expired leases.\n\
    Type \"drill\" or \"original\":";

/// What becomes of the cluster that gets the data.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum CopyChoice {
    TestCopy,
    AsOriginal,
}

impl CopyChoice {
    /// Returns the choice of the flags `-test-copy` and `-as-original`, if they make one.
    pub(super) fn of_flags(args: &Args) -> Outcome<Option<Self>> {
        match (args.flags.boolean("test-copy"), args.flags.is("as-original")) {
            (Some(true), true) => {
                Err(Failure::local("-test-copy and -as-original exclude each other; remove one"))
            }
            (Some(true), false) => Ok(Some(Self::TestCopy)),
            (Some(false), _) | (None, true) => Ok(Some(Self::AsOriginal)),
            (None, false) => Ok(None),
        }
    }

    /// Asks the user for the choice. Without a terminal, fails with `refusal`.
    pub(super) fn ask(refusal: Failure) -> Outcome<Self> {
        if !prompt::has_terminal() {
            return Err(refusal);
        }

        match prompt::word(QUESTION).as_str() {
            "drill" => Ok(Self::TestCopy),
            "original" => Ok(Self::AsOriginal),
            _ => Err(Failure::local(
                "The answer must be \"drill\" or \"original\". Nothing was changed.",
            )),
        }
    }
}
