//! The paths of a node: those of the package, or those in the folder of `-dir`.

use std::{
    env,
    path::{self, Path, PathBuf},
    process::{Command, Stdio},
};

use server::peer::{Enrollment, PeerFolder};
use terminal::{Failure, Outcome, node_file};

use super::{
    answers::Answers,
    dialog::Dialog,
    files::{self, Owner, Readers},
    plan::Selection,
    questions::DIR,
};

/// Name of the package's user, group and systemd unit.
pub(super) const SERVICE: &str = "strongroom";
/// The configuration that the package installs.
pub(super) const PACKAGED_CONFIGURATION: &str =
    include_str!("../../../../config/package/strongroom.hcl");
/// Folders that the package's unit hides from the server.
const HIDDEN_FOLDERS: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/// The folders of a node.
pub(super) struct Layout {
    /// Folder of the configuration and of the wizard's own files.
    pub(super) config_folder: PathBuf,
    /// The folder in which the server can write.
    pub(super) state_folder: PathBuf,
    /// The user of the package's unit; `None` with `-dir`.
    pub(super) service_user: Option<Owner>,
}

impl Layout {
    /// Returns the folders of `-dir` or of the package. Asks for a folder if it has neither.
    pub(super) fn choose(answers: &Answers, dialog: Dialog) -> Outcome<Self> {
        if let Some(folder) = answers.text(DIR) {
            return Self::in_folder(folder).map_err(|problem| answers.refuse(DIR, problem));
        }
        let problem = match Self::of_package() {
            Ok(layout) => return Ok(layout),
            Err(problem) => problem,
        };

        if !dialog.asks() {
            return Err(Failure::Local(format!("{problem}give a folder with -dir=DIR.")));
        }
        dialog.warn(&format!("{problem}continue with a folder of your own."));
        loop {
            match Self::in_folder(&dialog.text(DIR.prompt, DIR.help, "strongroom-node")?) {
                Ok(layout) => return Ok(layout),
                Err(problem) => dialog.reject(&problem),
            }
        }
    }

    fn in_folder(text: &str) -> Result<Self, String> {
        let folder = absolute(text)?;
        if folder.exists() && !folder.is_dir() {
            return Err(format!("{} is not a folder; give another path", folder.display()));
        }
        Ok(Self { config_folder: folder.clone(), state_folder: folder, service_user: None })
    }

    /// Returns the folders of the package. The error is an unfinished sentence, to which the caller
    /// adds a remedy.
    fn of_package() -> Result<Self, &'static str> {
        if !Path::new("/run/systemd/system").is_dir() {
            return Err("The unit of the package needs systemd, which does not run here; ");
        }

        let unit = ["show", "--property=LoadState", "--value", SERVICE];
        let has_unit = output("systemctl", &unit).is_some_and(|state| state == "loaded");
        let id = |flag| output("id", &[flag, SERVICE])?.parse().ok();
        let owner = id("-u").zip(id("-g")).map(|(user, group)| Owner { user, group });
        if !has_unit || owner.is_none() {
            return Err("The unit or the user of the package is missing; install it, or ");
        }

        if !rustix::process::geteuid().is_root() {
            return Err("Only root can use the folders and the unit of the package; use sudo, or ");
        }
        Ok(Self {
            config_folder: PathBuf::from("/etc/strongroom"),
            state_folder: PathBuf::from("/var/lib/strongroom"),
            service_user: owner,
        })
    }

    pub(super) fn is_packaged(&self) -> bool {
        self.service_user.is_some()
    }

    pub(super) fn config_file(&self) -> PathBuf {
        self.config_folder.join("strongroom.hcl")
    }

    /// Returns the default key file of the static seal.
    pub(super) fn seal_key_file(&self) -> PathBuf {
        self.config_folder.join("seal.key")
    }

    /// Returns the readers of a file with secrets that the server must read, but not change.
    pub(super) fn secret_readers(&self) -> Readers {
        self.service_user.map_or(Readers::Nobody, |it| Readers::Group(it.group))
    }

    /// Returns the folder with the record of the wizard. The package's server cannot open it.
    pub(super) fn setup_folder(&self) -> PathBuf {
        self.config_folder.join("setup")
    }

    /// Returns the file with the certificate authority for clients. Other users cannot open the
    /// folders of the package, so its file lies beside them.
    pub(super) fn ca_file(&self) -> PathBuf {
        if self.is_packaged() {
            PathBuf::from("/etc/strongroom-ca.pem")
        } else {
            self.config_folder.join("ca.pem")
        }
    }

    /// Returns the file that points other commands at the node.
    pub(super) fn node_file(&self) -> PathBuf {
        match self.is_packaged() {
            true => PathBuf::from(node_file::PACKAGED),
            false => self.config_folder.join("node.json"),
        }
    }

    /// Returns the audit log. The package's unit creates its folder.
    pub(super) fn audit_file(&self) -> PathBuf {
        match self.is_packaged() {
            true => PathBuf::from("/var/log/strongroom/audit.log"),
            false => self.state_folder.join("audit.log"),
        }
    }

    pub(super) fn snapshot_folder(&self) -> PathBuf {
        self.state_folder.join("snapshots")
    }

    pub(super) fn data_folder(&self) -> PathBuf {
        self.state_folder.join("data")
    }

    /// Returns the folder with the data of a local storage. After a migration, it can differ from
    /// [`Self::data_folder`].
    pub(super) fn storage_folder(&self, storage: &Selection) -> PathBuf {
        let edited = storage.directory_setting().and_then(|name| storage.settings.get(name));
        let mut folder = edited.map_or_else(|| self.data_folder(), |it| self.state_folder.join(it));
        // Safety snapshots beside this subdirectory are no data of the node.
        folder.extend(storage.properties.subdirectory);
        folder
    }

    /// Returns the folder with the node's certificate, which the server renews.
    pub(super) fn peer_path(&self) -> PathBuf {
        self.state_folder.join("peer")
    }

    pub(super) fn peer_folder(&self) -> PeerFolder {
        PeerFolder::new(self.peer_path())
    }

    /// Returns the node's enrollment, if a cluster has admitted it.
    pub(super) fn enrollment(&self) -> Outcome<Option<Enrollment>> {
        self.peer_folder().enrollment().map_err(|error| Failure::Local(error.to_string()))
    }

    pub(super) fn pid_file(&self) -> PathBuf {
        self.state_folder.join("strongroom.pid")
    }

    pub(super) fn log_file(&self) -> PathBuf {
        self.state_folder.join("strongroom.log")
    }

    /// Returns the advice for removing this node, as the second half of a sentence.
    pub(super) fn how_to_start_anew(&self) -> String {
        if self.is_packaged() {
            format!(
                "to start anew, stop the unit and move {}, {} and {} away",
                self.setup_folder().display(),
                self.config_file().display(),
                self.state_folder.display()
            )
        } else {
            format!("to start anew, stop its server and move {} away", self.state_folder.display())
        }
    }

    /// Checks that the package's server can read a file that the configuration names.
    pub(super) fn check_readable(&self, file: &Path) -> Result<(), String> {
        if !self.is_packaged() || !file.exists() {
            return Ok(());
        }

        let target = file.canonicalize().unwrap_or_else(|_| file.to_owned());
        let is_hidden = |folder: &&str| file.starts_with(folder) || target.starts_with(folder);
        // `setpriv` runs the test as the server's user. Its exit code 1 means "not readable".
        let mut test = Command::new("setpriv");
        test.args(["--reuid", SERVICE, "--regid", SERVICE, "--init-groups", "test", "-r"]);
        let status = test.arg(file).stderr(Stdio::null()).status();

        if HIDDEN_FOLDERS.iter().any(is_hidden) || status.is_ok_and(|it| it.code() == Some(1)) {
            return Err(format!(
                "the server's unit cannot read {0}; copy it with \"install -m 640 -g {SERVICE} {0} \
                 /etc/strongroom\", and give the path of the copy",
                file.display()
            ));
        }
        Ok(())
    }

    /// Gives the server's folders to its user, after root has written in them.
    pub(super) fn hand_over(&self) -> Outcome {
        let Some(owner) = self.service_user else { return Ok(()) };
        files::give(&self.state_folder, owner)?;
        files::give(&self.snapshot_folder(), owner)?;
        files::give_tree(&self.peer_path(), owner)
    }

    /// Gives the data to the server's user, after root may have imported it.
    pub(super) fn hand_over_data(&self) -> Outcome {
        self.service_user.map_or(Ok(()), |owner| files::give_tree(&self.data_folder(), owner))
    }
}

/// Returns an absolute path, because the server has another working directory. No shell expands
/// `~/` in a prompt, in a file or after `=`, so this function does.
pub(super) fn absolute(text: &str) -> Result<PathBuf, String> {
    let path = match (text.strip_prefix("~/"), env::var_os("HOME")) {
        (Some(rest), Some(home)) => Path::new(&home).join(rest),
        _ if text.is_empty() => return Err("the path is missing; give one".to_owned()),
        _ => PathBuf::from(text),
    };
    let path = path::absolute(path).map_err(|error| format!("cannot resolve {text}: {error}"))?;
    match path.to_str() {
        Some(_) => Ok(path.components().collect()),
        None => Err(format!("{} is not UTF-8 text; give another path", path.display())),
    }
}

/// Returns the output of a program that succeeds.
pub(super) fn output(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
