//! Asks for the passphrase of a listener's private key, on the terminal or on standard input.

use std::{
    io::{self, BufRead, IsTerminal, Read},
    path::Path,
};

use tokio::{
    signal::unix::{SignalKind, signal},
    task::spawn_blocking,
};

/// Maximum length of a passphrase on standard input.
const PASSPHRASE_BYTES_MAX: u64 = 4096;

/// Returns the passphrase for a key file. Returns `None` if the input ends, or if a signal stops the
/// server.
pub(super) async fn ask(key_file: &Path) -> Option<String> {
    let mut terminate = signal(SignalKind::terminate()).ok()?;
    let mut interrupt = signal(SignalKind::interrupt()).ok()?;
    let file = key_file.display().to_string();
    tokio::select! {
        entered = spawn_blocking(move || read(&file)) => entered.ok()?.ok(),
        _ = terminate.recv() => None,
        _ = interrupt.recv() => None,
    }
}

fn read(file: &str) -> io::Result<String> {
    if io::stdin().is_terminal() {
        crate::logging::flush();
        return rpassword::prompt_password(format!("Enter passphrase for {file}: "));
    }
    tracing::info!("reading the passphrase for {file} from standard input");
    let mut line = String::new();
    io::stdin().lock().take(PASSPHRASE_BYTES_MAX).read_line(&mut line)?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}
