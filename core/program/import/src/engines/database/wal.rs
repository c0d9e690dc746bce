//! The write-ahead log of the engine `database`: passwords that a database may have received.

use std::{cell::RefCell, collections::BTreeMap};

use jiff::Timestamp;
use sdk::Sensitive;

use super::time;
use crate::{Error, Result, part::Part, record::Record, report::ItemKind};

/// Maximum number of passwords that are kept for one connection or role. The newest are kept.
const PASSWORDS_MAX: usize = 16;

/// The rotations that the source has begun and not finished, the oldest first.
#[derive(Default)]
pub(super) struct Unfinished(BTreeMap<Owner, Vec<Rotation>>);

/// The account whose password a rotation changes: the user of a connection, or a static role.
#[derive(Eq, Ord, PartialEq, PartialOrd)]
enum Owner {
    Connection { name: String, user: String },
    Role(String),
}

struct Rotation {
    /// Unix time at which the rotation began.
    created: i64,
    /// For a role, the time of the last rotation before this one.
    previous: Option<Timestamp>,
    password: Sensitive,
}

struct LogEntry {
    owner: Owner,
    rotation: Rotation,
}

impl Unfinished {
    /// Reads the write-ahead log of a mount. Nothing is written to the result here.
    pub(super) async fn read(part: &Part<'_>) -> Result<Self> {
        let all = RefCell::new(Self::default());
        part.each("wal/", "wal/", ItemKind::UnfinishedRotation, async |entry, _| {
            let logged = parse(entry.record()?)?;
            all.borrow_mut().add(logged);
            Ok(())
        })
        .await?;
        Ok(all.into_inner())
    }

    /// Adds a rotation, and keeps only the newest [`PASSWORDS_MAX`] rotations of its owner.
    fn add(&mut self, LogEntry { owner, rotation }: LogEntry) {
        let rotations = self.0.entry(owner).or_default();
        rotations.push(rotation);
        rotations.sort_by_key(|it| it.created);
        rotations.drain(..rotations.len().saturating_sub(PASSWORDS_MAX));
    }

    /// Returns the passwords that the user of a connection may have, the newest last.
    pub(super) fn root_passwords(&self, name: &str, user: &str) -> Vec<Sensitive> {
        let owner = Owner::Connection { name: name.to_owned(), user: user.to_owned() };
        self.0.get(&owner).into_iter().flatten().map(|it| it.password.clone()).collect()
    }

    /// Returns the new password of a role, unless a later rotation has succeeded.
    pub(super) fn role_password(&self, name: &str, last_rotation: Timestamp) -> Option<Sensitive> {
        let rotations = self.0.get(&Owner::Role(name.to_owned()))?;
        let open = rotations.iter().rfind(|it| it.previous >= Some(last_rotation))?;
        Some(open.password.clone())
    }
}

fn parse(mut entry: Record) -> Result<LogEntry> {
    let kind: String = entry.take("type")?;
    let created = entry.take("created_at")?;
    let data = entry.take_record("data")?;

    let logged = match kind.as_str() {
        "rotateRootWALKey" => root_rotation(data, created)?,
        "staticRotationKey" => role_rotation(data, created)?,
        _ => return Err(Error::item("it is an unfinished change of an unknown kind")),
    };
    entry.finish()?;
    Ok(logged)
}

fn root_rotation(mut data: Record, created: i64) -> Result<LogEntry> {
    let owner =
        Owner::Connection { name: data.take("ConnectionName")?, user: data.take("UserName")? };
    let password = data.take::<String>("NewPassword")?.into();
    // The connection has the old password.
    data.ignore(&["OldPassword"]);
    data.finish()?;

    Ok(LogEntry { owner, rotation: Rotation { created, previous: None, password } })
}

fn role_rotation(mut data: Record, created: i64) -> Result<LogEntry> {
    let previous = time(&data.take::<String>("last_vault_rotation")?)?;
    let owner = Owner::Role(data.take("role_name")?);
    let password = data.take::<String>("new_password")?.into();
    data.ignore(&["username"]);
    data.finish()?;

    Ok(LogEntry { owner, rotation: Rotation { created, previous, password } })
}
