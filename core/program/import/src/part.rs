//! The interface through which a converter reads the source and reports its items.
//!
//! A *part* is a mount, or an area of the server such as the policies of a namespace. Each part has
//! one section in the report. An *item* is one thing that moves or stays behind, such as a role. In
//! the methods, `key` is a storage key in the source and `at` is an API path. Both are relative to
//! the part.
//!
//! A converter must account for every entry below its prefix: it converts the entry, declares it as
//! covered, or names the reason why it stays behind. Any other entry stops the import.

use std::sync::Arc;

use bytes::Bytes;
use logical::{Backend, MountInfo, Namespace};
use mount::translate;

use crate::{Error, Result, record::Record, report::ItemKind, run::Run, target::Target};

/// Kinds of items for which the item `a/b` does not belong to the item `a`. So `-skip=a` does not
/// skip `a/b`.
const INDEPENDENT: [ItemKind; 2] = [ItemKind::Secret, ItemKind::Policy];

/// A part of the source, and its place in the result.
#[derive(Clone)]
pub(crate) struct Part<'a> {
    pub(crate) run: &'a Run<'a>,
    /// The namespace in the result.
    pub(crate) namespace: Namespace,
    /// API path with the namespace, such as `team/auth/approle/`. `-skip` takes such paths.
    pub(crate) path: String,
    /// Prefix of the storage keys in the source, with the folder of the namespace.
    pub(crate) from: String,
    /// Prefix of the storage keys in the result, within the namespace.
    pub(crate) to: String,
    /// The settings of the mount, or the defaults for an area of the server.
    pub(crate) mount: MountInfo,
    /// The backend that [`Target::write`] calls.
    pub(crate) backend: Option<Arc<dyn Backend>>,
}

/// A decrypted entry of the source.
pub(crate) struct Entry {
    /// The key below the folder that the converter has named.
    pub(crate) name: String,
    pub(crate) value: Bytes,
}

impl Entry {
    pub(crate) fn record(&self) -> Result<Record> {
        Record::parse(&self.value)
    }
}

impl Part<'_> {
    /// Reads an entry of the source. This does not account for it.
    pub(crate) fn get(&self, key: &str) -> Result<Option<Bytes>> {
        self.run.old.get(&format!("{}{key}", self.from))
    }

    /// Reads a JSON entry of the source. This does not account for it.
    pub(crate) fn record(&self, key: &str) -> Result<Option<Record>> {
        self.get(key)?.map(|value| Record::parse(&value)).transpose()
    }

    /// Reports whether an entry, or any entry below a folder, is damaged. The other methods do not
    /// see such entries, so a converter must ask if the absence of one would lift a restriction.
    pub(crate) fn has_damaged(&self, key: &str) -> bool {
        self.run.old.has_damaged(&format!("{}{key}", self.from))
    }

    /// Returns the keys below a folder, at any depth, in order and without the folder. For a key
    /// without a final slash, returns the empty name if that entry exists.
    pub(crate) fn names(&self, key: &str) -> impl Iterator<Item = Result<String>> {
        let prefix = format!("{}{key}", self.from);
        let prefix_bytes = prefix.len();
        let is_folder = prefix.ends_with('/');

        let names = self.run.old.keys(prefix).map(move |key| Ok(key?.split_off(prefix_bytes)));
        names.take_while(move |name: &Result<String>| match name {
            Ok(name) => is_folder || name.is_empty(),
            Err(_) => true,
        })
    }

    /// Reports whether an entry, or any entry below a folder, exists. Damaged ones do not count.
    pub(crate) fn has(&self, key: &str) -> Result<bool> {
        Ok(self.names(key).next().transpose()?.is_some())
    }

    /// Returns the number of entries below a folder, at any depth.
    pub(crate) fn count(&self, folder: &str) -> Result<u64> {
        self.names(folder).try_fold(0, |count, name| name.map(|_| count + 1))
    }

    /// Reports whether `-skip` names a path within this part, or a folder above that path.
    pub(crate) fn is_skipped(&self, at: &str) -> bool {
        self.run.skips(&format!("{}{at}", self.path))
    }

    /// Converts one entry, or each entry below a folder. The API path of an item is `at` followed
    /// by its name.
    pub(crate) async fn each(
        &self,
        key: &str,
        at: &str,
        kind: ItemKind,
        convert: impl AsyncFn(Entry, &Target<'_>) -> Result,
    ) -> Result {
        self.covered(&[key]);
        for name in self.names(key) {
            let name = name?;
            self.item(&format!("{at}{name}"), kind, async |target| {
                let value = self.get(&format!("{key}{name}"))?.unwrap_or_default();
                convert(Entry { name, value }, target).await
            })
            .await?;
        }
        Ok(())
    }

    /// Like [`Self::each`], for JSON records that move through an endpoint. `convert` turns the
    /// fields into parameters, which are written to `at` followed by the entry's name.
    pub(crate) async fn write_each(
        &self,
        key: &str,
        at: &str,
        kind: ItemKind,
        convert: &dyn Fn(&mut Record) -> Result,
    ) -> Result {
        self.each(key, at, kind, async |entry, target| {
            let mut record = entry.record()?;
            convert(&mut record)?;
            target.write(&format!("{at}{}", entry.name), record.finish()?).await.map(drop)
        })
        .await
    }

    /// Like [`Self::write_each`], for records whose `fields` are parameters of the same names.
    pub(crate) async fn copy_each(
        &self,
        key: &str,
        at: &str,
        kind: ItemKind,
        fields: &[&str],
    ) -> Result {
        let keep = |record: &mut Record| {
            record.keep(fields);
            Ok(())
        };
        self.write_each(key, at, kind, &keep).await
    }

    /// Converts one item in a transaction of its own, unless `-skip` names it. An error of the item
    /// goes into the report. Returns the result of `convert` if the item has moved.
    pub(crate) async fn item<T>(
        &self,
        at: &str,
        kind: ItemKind,
        convert: impl AsyncFnOnce(&Target<'_>) -> Result<T>,
    ) -> Result<Option<T>> {
        let path = format!("{}{at}", self.path);
        let is_skipped = match INDEPENDENT.contains(&kind) {
            true => self.run.skips_independent(&path),
            false => self.run.skips(&path),
        };
        if is_skipped {
            self.run.report().add_skipped(&self.path, kind, &path);
            return Ok(None);
        }

        let transaction = self.run.new.begin().without_read_checks();
        let converted = match Target::within(self, &transaction, convert).await {
            Ok(value) => match transaction.commit().await {
                Ok(()) => Ok(value),
                Err(error) => Err(translate(error).into()),
            },
            Err(error) => Err(error),
        };
        self.run.check_scratch()?;

        match converted {
            Ok(value) => {
                self.run.report().add_moved(&self.path, kind);
                Ok(Some(value))
            }
            Err(Error::Item(reason)) => {
                self.run.report().add_problem(&self.path, kind, path, reason);
                Ok(None)
            }
            Err(fatal) => Err(fatal),
        }
    }

    /// Reports one item that cannot move because of `error`, unless `-skip` names the item.
    pub(crate) async fn refuse_item(&self, at: &str, kind: ItemKind, error: Error) -> Result {
        self.item::<()>(at, kind, async |_| Err(error)).await.map(drop)
    }

    /// Declares that the converter handles these entries and folders, so that they are not reported
    /// as unknown. They may move with other entries, or the server builds them again, like an
    /// index.
    ///
    /// The empty key stands for the whole part.
    pub(crate) fn covered(&self, keys: &[&str]) {
        for key in keys {
            self.run.cover(format!("{}{key}", self.from));
        }
    }

    /// Accounts for entries that no client depends on, such as the log of a past tidy. If there are
    /// any, the report gets the sentence `note`.
    pub(crate) fn left_behind(&self, key: &str, note: &str) -> Result {
        self.covered(&[key]);
        if self.has(key)? {
            self.note(note);
        }
        Ok(())
    }

    /// Reports each entry of a feature that Strongroom lacks, like [`each`](Self::each).
    pub(crate) async fn refuse(&self, key: &str, at: &str, kind: ItemKind, reason: &str) -> Result {
        self.each(key, at, kind, async |_, _| Err(Error::item(reason))).await
    }

    /// Adds a sentence to the report, about something that moves but behaves differently afterwards.
    pub(crate) fn note(&self, text: &str) {
        self.run.report().add_note(&self.path, text);
    }
}
