//! The report of a conversion: what moves, what is skipped, and what cannot move.
//!
//! Its size does not grow with the number of items: it counts them, and keeps only the first problems.

mod item_kind;
mod security;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::{self, Display, Formatter},
};

pub(crate) use self::item_kind::ItemKind;
use self::security::Findings;
use crate::shown;

/// Maximum number of problems whose paths and reasons the report keeps.
const PROBLEMS_MAX: usize = 1000;
/// Maximum number of different notes of one part.
const NOTES_MAX: usize = 20;

/// The result of a conversion for the operator. Its text ends with the flags that skip all problems.
#[derive(Debug, Default)]
pub struct Report {
    /// The mounts and the areas of the server, by their API paths.
    parts: BTreeMap<String, PartReport>,
    moved: u64,
    problems: usize,
    /// The paths of `-skip` that name nothing in the source.
    unused_skips: Vec<String>,
    /// The skipped items and the problems whose loss weakens security.
    weakening_skips: Findings,
    changed_policies: Findings,
}

#[derive(Debug, Default)]
struct PartReport {
    /// Type of the mount, or empty.
    mount_type: String,
    /// Numbers of items, by their name in the plural. The report lists them in this order.
    moved: BTreeMap<&'static str, u64>,
    skipped: BTreeMap<&'static str, u64>,
    /// Whether the loss of a skipped item weakens security.
    has_weakening_skip: bool,
    notes: Vec<String>,
    has_more_notes: bool,
    problems: Vec<Problem>,
    /// Number of problems beyond [`PROBLEMS_MAX`].
    unlisted_problems: u64,
}

#[derive(Debug)]
struct Problem {
    path: String,
    reason: String,
    kind: ItemKind,
}

/// The paths that `-skip` must name, so that no listed problem remains.
struct NeededSkips<'a> {
    harmless: BTreeSet<&'a str>,
    weakening: BTreeSet<&'a str>,
}

// === impl Report ===

impl Report {
    /// Reports whether the result must not be used: something cannot move and is not skipped, or a
    /// `-skip` names nothing.
    pub const fn has_problems(&self) -> bool {
        self.problems > 0 || !self.unused_skips.is_empty()
    }

    /// Returns the number of items that have moved.
    pub const fn moved(&self) -> u64 {
        self.moved
    }

    /// Returns the section about skips that weaken security. It is empty if there are none.
    pub fn weakening_skips(&self) -> String {
        self.weakening_skips.section("WARNING! Leaving these items behind weakens security:")
    }

    /// Adds a line for a mount, even if the mount is empty.
    pub(crate) fn add_part(&mut self, part: &str, mount_type: &str) {
        mount_type.clone_into(&mut self.part(part).mount_type);
    }

    pub(crate) fn add_moved(&mut self, part: &str, kind: ItemKind) {
        self.moved += 1;
        *self.part(part).moved.entry(kind.plural()).or_default() += 1;
    }

    pub(crate) fn add_skipped(&mut self, part: &str, kind: ItemKind, path: &str) {
        self.weakening_skips.add_skip(kind, path);

        let part = self.part(part);
        *part.skipped.entry(kind.plural()).or_default() += 1;
        part.has_weakening_skip |= kind.weakening().is_some();
    }

    /// Adds an item that cannot move. `-skip` must accept `path`.
    pub(crate) fn add_problem(&mut self, part: &str, kind: ItemKind, path: String, reason: String) {
        self.weakening_skips.add_skip(kind, &path);
        self.problems += 1;
        if self.problems <= PROBLEMS_MAX {
            self.part(part).problems.push(Problem { path, reason, kind });
        } else {
            self.part(part).unlisted_problems += 1;
        }
    }

    /// Adds a sentence, unless the part has it already.
    pub(crate) fn add_note(&mut self, part: &str, text: &str) {
        let part = self.part(part);
        if part.notes.iter().any(|note| note == text) {
            return;
        }

        if part.notes.len() < NOTES_MAX {
            part.notes.push(text.to_owned());
        } else {
            part.has_more_notes = true;
        }
    }

    /// Adds a policy whose rule at `line` has another meaning, which the sentence `change` describes.
    pub(crate) fn add_changed_policy(&mut self, change: &'static str, path: &str, line: u32) {
        self.changed_policies.add_policy(change, path, line);
    }

    /// Adds a `deny` rule that refuses more than in the source, as the sentence `change` describes.
    pub(crate) fn add_denial(&mut self, change: &'static str, denial: String) {
        self.changed_policies.add_denial(change, denial);
    }

    pub(crate) fn add_unused_skip(&mut self, path: &str) {
        self.unused_skips.push(path.to_owned());
    }

    fn part(&mut self, path: &str) -> &mut PartReport {
        self.parts.entry(path.to_owned()).or_default()
    }

    /// Writes the number of problems, and the flags that skip them.
    fn write_flags(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let items = if self.problems == 1 { "item" } else { "items" };
        let them = if self.problems == 1 { "it" } else { "them" };
        writeln!(
            f,
            "\n{} {items} cannot move. Change {them} in the source, or leave {them} behind.",
            self.problems
        )?;
        if self.problems > PROBLEMS_MAX {
            writeln!(
                f,
                "Only the first {PROBLEMS_MAX} are listed. A flag can name a whole folder."
            )?;
        }

        writeln!(f, "To leave {them} behind, add:")?;
        let skips = self.needed_skips();
        write_skips(f, "", &skips.harmless)?;
        let warning = "These flags weaken security, as the warning above explains:\n\n";
        write_skips(f, warning, &skips.weakening)
    }

    /// Sorts the paths of all listed problems by whether skipping them weakens security.
    fn needed_skips(&self) -> NeededSkips<'_> {
        let mut harmless = BTreeSet::new();
        let mut weakening = BTreeSet::new();
        for part in self.parts.values() {
            for problem in &part.problems {
                if part.is_weakened_without(problem.kind) {
                    weakening.insert(problem.path.as_str());
                } else {
                    harmless.insert(problem.path.as_str());
                }
            }
        }

        // Several problems can have the same path.
        harmless.retain(|path| !weakening.contains(path));
        NeededSkips { harmless, weakening }
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (path, part) in &self.parts {
            match path.as_str() {
                "" => write!(f, "the server{part}")?,
                path => write!(f, "{}{part}", shown(path))?,
            }
        }

        let heading =
            "The meaning of these policies changes. Check that clients keep their access:";
        write!(f, "{}{}", self.changed_policies.section(heading), self.weakening_skips())?;

        for path in &self.unused_skips {
            writeln!(
                f,
                "\n-skip={} names nothing in the source; correct or remove it.",
                quoted(path)
            )?;
        }
        if self.problems > 0 { self.write_flags(f) } else { Ok(()) }
    }
}

// === impl PartReport ===

impl PartReport {
    /// Reports whether a `-skip` for an item of this part weakens security.
    fn is_weakened_without(&self, kind: ItemKind) -> bool {
        // The leases and static roles of a mount stay behind with it.
        kind.weakening().is_some() || (kind == ItemKind::Mount && self.has_weakening_skip)
    }
}

impl Display for PartReport {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.mount_type.as_str() {
            "" => writeln!(f)?,
            mount_type => writeln!(f, " ({})", shown(mount_type))?,
        }

        write_counts(f, "moves", &self.moved)?;
        write_counts(f, "skipped", &self.skipped)?;

        for note in &self.notes {
            writeln!(f, "  {:<12} {}", "note", printable(note))?;
        }
        if self.has_more_notes {
            writeln!(f, "  {:<12} only the first {NOTES_MAX} notes are listed", "note")?;
        }

        for Problem { path, reason, .. } in &self.problems {
            writeln!(f, "  {:<12} {}: {}", "CANNOT MOVE", shown(path), printable(reason))?;
        }
        if self.unlisted_problems > 0 {
            writeln!(f, "  {:<12} {} more items", "CANNOT MOVE", self.unlisted_problems)?;
        }
        Ok(())
    }
}

/// Writes one line with the numbers of items, unless there are none.
fn write_counts(f: &mut Formatter<'_>, label: &str, counts: &BTreeMap<&str, u64>) -> fmt::Result {
    if counts.is_empty() {
        return Ok(());
    }
    let counts: Vec<_> = counts.iter().map(|(name, count)| format!("{name}: {count}")).collect();
    writeln!(f, "  {label:<12} {}", counts.join(", "))
}

/// Writes a heading and one `-skip` flag for each path, unless there are none.
fn write_skips(f: &mut Formatter<'_>, heading: &str, paths: &BTreeSet<&str>) -> fmt::Result {
    if paths.is_empty() {
        return Ok(());
    }
    let flags: Vec<_> = paths.iter().map(|path| format!("  -skip={}", quoted(path))).collect();
    writeln!(f, "\n{heading}{}", flags.join(" \\\n"))
}

/// Returns a sentence on one line. A backend may have quoted a stored name in it.
fn printable(text: &str) -> String {
    text.trim().replace(char::is_control, " ")
}

/// Returns a path as one word for a shell.
fn quoted(path: &str) -> String {
    if !path.contains(char::is_control) {
        return shlex::try_quote(path).unwrap_or_default().into_owned();
    }

    // `shlex` would pass control characters to the terminal. Bash's form `$'…'` escapes them.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-_.@:+=,".contains(&byte);
    let escaped = path.bytes().map(|byte| match is_plain(byte) {
        true => char::from(byte).to_string(),
        false => format!("\\x{byte:02x}"),
    });
    format!("$'{}'", escaped.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::{ItemKind, PROBLEMS_MAX, Report};

    #[test]
    fn text_ends_with_flags_that_a_shell_reads_as_the_paths() {
        let mut report = Report::default();
        for path in ["kv/a", "kv/it's $HOME", "kv/\x1b[2J"] {
            report.add_problem("kv/", ItemKind::Secret, path.to_owned(), "it is\nodd".to_owned());
        }
        let text = report.to_string();
        let flags = "  -skip=$'kv/\\x1b\\x5b2J' \\\n  -skip=kv/a \\\n  -skip=\"kv/it's \"'$HOME'\n";
        assert!(text.ends_with(flags), "{text}");
        assert!(text.contains("kv/a: it is odd\n") && !text.contains('\x1b'), "{text}");
    }

    #[test]
    fn skips_that_weaken_security_stand_apart() {
        let mut report = Report::default();
        report.add_skipped("kv/", ItemKind::Secret, "kv/old");
        assert_eq!(report.weakening_skips(), "");
        report.add_skipped("sys/", ItemKind::AuditDevice, "sys/audit/file");
        report.add_skipped("db/", ItemKind::Lease, "db/");
        for (part, kind, path) in [
            ("kv/", ItemKind::Secret, "kv/a"),
            ("sys/", ItemKind::Policy, "sys/p"),
            ("db/", ItemKind::Mount, "db/"),
        ] {
            report.add_problem(part, kind, path.to_owned(), "it is odd".to_owned());
        }
        let (text, warning) = (report.to_string(), report.weakening_skips());
        assert!(text.contains(&warning) && !warning.contains("kv/"), "{text}");
        assert!(warning.contains("nothing is audited.\n    sys/audit/file\n"), "{warning}");
        let (harmless, weakening) = text.split_once("These flags weaken").unwrap();
        assert!(harmless.ends_with("add:\n\n  -skip=kv/a\n\n"), "{text}");
        assert!(weakening.ends_with("  -skip=db/ \\\n  -skip=sys/p\n"), "{text}");
    }

    #[test]
    fn a_skip_says_what_it_weakens() {
        for (kind, loss) in [
            (ItemKind::LdapUser, "also those that deny"),
            (ItemKind::GitHubUser, "also those that deny"),
            (ItemKind::GitHubTeam, "also those that deny"),
            (ItemKind::Namespace, "nothing revokes the secrets of leases"),
            (ItemKind::DatabaseConnection, "Nothing revokes the users"),
            (ItemKind::PkiIssuer, "may accept revoked certificates"),
            (ItemKind::UnfinishedIamUser, "Nothing deletes"),
        ] {
            let mut report = Report::default();
            report.add_skipped("a/", kind, "a/b");

            let warning = report.weakening_skips();
            assert!(warning.contains(loss) && warning.ends_with("    a/b\n"), "{warning}");
        }
    }

    #[test]
    fn counts_are_sorted_by_name() {
        let mut report = Report::default();
        for kind in [ItemKind::Mount, ItemKind::Role, ItemKind::Certificate, ItemKind::CrlNumber] {
            report.add_moved("pki/", kind);
        }
        let counts = "CRL numbers: 1, certificates: 1, mounts: 1, roles: 1";
        assert_eq!(report.to_string(), format!("pki/\n  moves        {counts}\n"));
    }

    #[test]
    fn problems_beyond_the_limit_are_only_counted() {
        let mut report = Report::default();
        for number in 0..PROBLEMS_MAX + 7 {
            report.add_problem(
                "kv/",
                ItemKind::Secret,
                format!("kv/{number}"),
                "it is odd".to_owned(),
            );
        }
        let text = report.to_string();
        assert_eq!(text.matches("-skip=").count(), PROBLEMS_MAX);
        assert!(text.contains(" 7 more items\n"));
    }
}
