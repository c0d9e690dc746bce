//! The token helper: a program that stores the token instead of the token file.
//!
//! The key `token_helper` in the user's configuration file names the program, as in Vault. The
//! program gets one argument. With `get` it prints the token, and with `store` it reads the token
//! from standard input.

use std::{
    env,
    io::{self, Read, Write},
    path::{self, Path, PathBuf},
    process::{Child, Command, Stdio},
};

use client::{ClientSettings, Token};
use terminal::{pairs, pasted};

/// Maximum size of a token file, and of the output of a token helper.
pub(crate) const TOKEN_BYTES_MAX: u64 = 64 << 10;

const KEY: &str = "token_helper";
/// Configuration files in the home folder. The first one that names a helper counts.
const FILES: [&str; 3] = [".strongroom", ".bao", ".vault"];

/// A program that stores the user's token.
pub(crate) struct TokenHelper {
    program: PathBuf,
}

impl TokenHelper {
    /// Returns the helper that the user has configured, if any.
    ///
    /// The variable `CONFIG_PATH` replaces the files in the home folder, unless it names the
    /// configuration of a server.
    pub(crate) fn configured() -> Result<Option<Self>, String> {
        let named = pasted::variable("CONFIG_PATH").filter(|path| !path.is_empty());
        if let Some(path) = named.map(PathBuf::from).filter(|path| !path.is_dir()) {
            let text = read(&path)?;
            if text.contains(KEY) || !is_for_server(&text) {
                return Self::named_in(&path, &text);
            }
        }

        let Some(home) = env::home_dir() else { return Ok(None) };
        for path in FILES.iter().map(|name| home.join(name)).filter(|path| path.is_file()) {
            if let Some(helper) = Self::named_in(&path, &read(&path)?)? {
                return Ok(Some(helper));
            }
        }
        Ok(None)
    }

    /// Returns the helper that the text of a configuration file names, if any.
    fn named_in(file: &Path, text: &str) -> Result<Option<Self>, String> {
        let invalid = |why: String| format!("{}: {why}", file.display());
        let body = match hcl::parse(&hcl::text::with_line_feeds(text)) {
            Ok(body) => body,
            // Other programs, such as Ansible, use files of the same name.
            Err(_) if !text.contains(KEY) => return Ok(None),
            Err(error) => return Err(invalid(error.to_string())),
        };

        // A misspelled key is an error. Otherwise the token would silently go to the token file.
        if let Some(item) = body.items.iter().find(|item| hcl::nearest(&item.key, [KEY]).is_some())
        {
            return Err(invalid(format!("the key {} is unknown; write {KEY}", item.key)));
        }

        let Some(item) = body.last(KEY) else { return Ok(None) };
        let program = match item.value.as_str() {
            None => return Err(invalid(format!("{KEY} must be the path of a program, in quotes"))),
            Some("") => return Ok(None),
            Some(program) => program,
        };

        let program = match (program.strip_prefix("~/"), env::home_dir()) {
            (Some(rest), Some(home)) => home.join(rest),
            _ => PathBuf::from(program),
        };
        // With an absolute path, the system does not search `PATH` for a program of this name.
        let program = path::absolute(program).map_err(|error| invalid(pairs::cause(&error)))?;
        Ok(Some(Self { program }))
    }

    /// Returns the token that the helper has stored for a server, if any.
    pub(crate) fn get(&self, server: &ClientSettings) -> Result<Option<Token>, String> {
        let mut command = self.command("get", server);
        let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
        let mut child = child.map_err(|error| self.failed(&error))?;

        let mut bytes = Vec::new();
        if let Some(output) = child.stdout.take() {
            let read = output.take(TOKEN_BYTES_MAX + 1).read_to_end(&mut bytes);
            read.map_err(|error| self.failed(&error))?;
        }
        if bytes.len() as u64 > TOKEN_BYTES_MAX {
            drop(child.kill());
            return Err(self.error(&format!("printed more than {TOKEN_BYTES_MAX} bytes")));
        }

        self.wait(child)?;
        let text = plugin_api::text::decode(&bytes).map_err(|_| self.error("printed no text"))?;
        Ok(Token::parse(pasted::clean(&text)))
    }

    /// Gives the helper the token for a server.
    pub(crate) fn store(&self, server: &ClientSettings, token: &Token) -> Result<(), String> {
        let mut command = self.command("store", server);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
        let mut child = child.map_err(|error| self.failed(&error))?;

        let written =
            child.stdin.take().map(|mut input| input.write_all(token.expose().as_bytes()));
        self.wait(child)?;
        match written {
            // A helper that gets its tokens elsewhere succeeds without reading its input.
            Some(Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(self.failed(&error))
            }
            _ => Ok(()),
        }
    }

    fn command(&self, operation: &str, server: &ClientSettings) -> Command {
        let mut command = Command::new(&self.program);
        command.arg(operation);
        // A helper may keep one token for each address. It cannot see our flags, and may know only
        // one prefix, so the variables of all prefixes are set.
        for prefix in client::settings::PREFIXES {
            command.env(format!("{prefix}ADDR"), &server.address);
            command.env(format!("{prefix}NAMESPACE"), &server.namespace);
        }
        command
    }

    fn wait(&self, mut child: Child) -> Result<(), String> {
        match child.wait().map_err(|error| self.failed(&error))? {
            status if status.success() => Ok(()),
            status => Err(self.error(&format!("failed with {status}"))),
        }
    }

    fn failed(&self, error: &io::Error) -> String {
        self.error(&format!("cannot run: {}", pairs::cause(error)))
    }

    fn error(&self, problem: &str) -> String {
        format!("the {KEY} {} {problem}", self.program.display())
    }
}

/// Reads a configuration file. A missing file is empty.
fn read(path: &Path) -> Result<String, String> {
    if matches!(path.try_exists(), Ok(false)) {
        return Ok(String::new());
    }
    pairs::read_file(&path.to_string_lossy())
}

/// Reports whether a text is the configuration of a server.
fn is_for_server(text: &str) -> bool {
    let keys = ["storage", "backend", "listener"];
    hcl::parse(text).is_ok_and(|body| keys.iter().any(|key| body.last(key).is_some()))
}
