//! Collects the warnings in the server's responses, so that no command has to print them.
//!
//! They go to standard error when the command ends, unless it has printed them in a document. A
//! terminal merges both streams, so a second copy would break scripts that parse the document.

use std::cell::RefCell;

use client::{Reason, Reply};

use crate::out;

/// Number of warnings at which they are printed before the command ends.
const PENDING_MAX: usize = 100;

thread_local! {
    static PENDING: RefCell<Vec<(Reason, String)>> = const { RefCell::new(Vec::new()) };
}

/// Remembers the warnings in the body of a response.
pub fn collect(reply: &Reply) {
    for (reason, warning) in reply.warnings() {
        if PENDING.with_borrow(Vec::len) == PENDING_MAX {
            print();
        }

        // A repeated warning is printed only once.
        discard(|earlier| earlier == warning);
        PENDING.with_borrow_mut(|pending| pending.push((reason, warning.to_owned())));
    }
}

/// Forgets the warnings that the command has shown in another way.
pub fn discard(is_shown: impl Fn(&str) -> bool) {
    PENDING.with_borrow_mut(|pending| pending.retain(|(_, text)| !is_shown(text)));
}

/// Keeps only the warnings whose code still applies.
pub fn retain(applies: impl Fn(Reason) -> bool) {
    PENDING.with_borrow_mut(|pending| pending.retain(|(reason, _)| applies(*reason)));
}

/// Prints the collected warnings to standard error, and forgets them.
pub fn print() {
    let pending = PENDING.take();
    if !pending.is_empty() {
        out::warning("WARNING! The server returned the following warnings:\n");
    }

    for (_, warning) in pending {
        out::warning(&format!("  * {warning}\n"));
    }
}
