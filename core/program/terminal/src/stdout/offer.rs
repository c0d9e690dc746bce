//! Offers secrets on the controlling terminal after standard output has failed.
//!
//! Standard error often goes to a log, and so does the terminal of a container or CI job. The
//! secrets therefore appear only if somebody asks for them.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    sync::mpsc,
    thread,
    time::Duration,
};

use rustix::{process::getpgrp, termios::tcgetpgrp};

const ANSWER_TIME: Duration = Duration::from_secs(60);
const ANSWER_BYTES_MAX: u64 = 64 << 10;

/// Asks whether to show the text, and reports whether it was shown.
pub(super) fn on_terminal(text: &str) -> bool {
    offer(text).unwrap_or_default()
}

fn offer(text: &str) -> io::Result<bool> {
    let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
    // The system stops a background job that reads from the terminal.
    if tcgetpgrp(&terminal)? != getpgrp() {
        return Ok(false);
    }

    write!(
        terminal,
        "The unwritten output has the only copy of keys or secrets.\n\
         Show it on this terminal? Type yes or no within {} seconds: ",
        ANSWER_TIME.as_secs()
    )?;

    let input = terminal.try_clone()?;
    let (sender, answer) = mpsc::channel();
    thread::Builder::new().spawn(move || sender.send(read_answer(input)))?;
    let is_wanted = answer.recv_timeout(ANSWER_TIME) == Ok(Some(true));

    writeln!(terminal, "\n{}", if is_wanted { text } else { "" })?;
    Ok(is_wanted)
}

/// Waits for yes or no. Other lines decide nothing, because they may be pasted commands.
fn read_answer(terminal: File) -> Option<bool> {
    let mut lines =
        BufReader::new(terminal.take(ANSWER_BYTES_MAX)).split(b'\n').map_while(Result::ok);
    lines.find_map(|line| match line.trim_ascii().to_ascii_lowercase().as_slice() {
        b"yes" | b"y" => Some(true),
        b"no" | b"n" => Some(false),
        _ => None,
    })
}
