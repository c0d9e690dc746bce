//! Rejects the logins whose names differ from a stored alias only in case (GHSA-fgmw-h9wp-wc7g).
//!
//! The indexes of aliases ignore case, but the subjects and groups of some auth methods do not. Such
//! a login must not get the alias. It cannot count as another user or group either, because a new
//! spelling would then evade a `deny`.
//!
//! The spelling is stored beside the name of the alias. An alias of an import or of a release up to
//! 0.6.0 has none, and adopts that of its next login. Its name stays, because templates use it.

use std::collections::BTreeMap;

use bytes::Bytes;
use logical::{Code, Error, Parse, PeekView, Result, View};

use crate::{EntityAlias, Group, Identities, Link, group::GROUPS, link::MatchedGroup, store};

/// The spellings that group aliases adopt, by the ID of their group.
pub(crate) type NewSpellings = BTreeMap<String, String>;

impl Parse for Group {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        sdk::decode(key, &value)
    }
}

impl Link {
    /// Fails if the user's alias has another spelling. Reports whether it must adopt this one.
    pub(crate) fn check_spelling(&self, alias: &EntityAlias) -> Result<bool> {
        if !self.is_case_sensitive {
            return Ok(false);
        }

        match spelling(&alias.name, alias.spelling.as_deref()) {
            Some(stored) if stored != self.name => {
                let path = format!("entity-alias/id/{} name=NAME", alias.id);
                Err(self.misspelled("name", &self.name, &path))
            }
            stored => Ok(stored.is_none() && !self.keeps_alias),
        }
    }

    /// Fails if a group alias has another spelling. Returns the spellings that aliases must adopt.
    pub(crate) async fn check_group_spellings(
        &self,
        view: &dyn View,
        matched: &[MatchedGroup],
    ) -> Result<NewSpellings> {
        let mut adopted = NewSpellings::new();
        if !self.is_case_sensitive {
            return Ok(adopted);
        }

        let groups = sdk::read_each(matched.to_vec(), |found| async move {
            let view: &dyn View = &PeekView(view);
            let group = view.get_parsed::<Group>(&[GROUPS, &found.group].concat()).await?;
            Ok(group.map(|group| (found.name, group)))
        });

        for (name, group) in groups.await? {
            let Some(alias) = &group.alias else { continue };
            // A concurrent request may have renamed the alias.
            if store::folded(&alias.name) != store::folded(&name) {
                continue;
            }

            let expected = match spelling(&alias.name, alias.spelling.as_deref()) {
                Some(stored) => stored,
                None => adopted.entry(group.id.clone()).or_insert_with(|| name.clone()).as_str(),
            };
            if expected != name {
                let accessor = &alias.mount_accessor;
                let path =
                    format!("group-alias/id/{} mount_accessor={accessor} name=NAME", alias.id);
                return Err(self.misspelled("group", &name, &path));
            }
        }

        Ok(adopted)
    }

    fn misspelled(&self, kind: &str, name: &str, arguments: &str) -> Error {
        self.refusal(format!(
            "permission denied: your {kind} {name:?} differs from a stored alias only in case. If \
             both mean the same, an administrator can set the new spelling with \"strongroom write{} \
             identity/{arguments}\". Otherwise rename one of the two at the identity provider.",
            self.namespace_flag
        ))
    }

    /// Logs and returns the error of a login that cannot use its alias.
    pub(crate) fn refusal(&self, text: String) -> Error {
        tracing::warn!(mount_accessor = self.mount_accessor, "refused a user: {text}");
        Error::new(Code::PermissionDenied, text)
    }
}

impl Identities {
    /// Stores as many spellings of group aliases as one commit allows.
    pub(crate) async fn adopt_spellings(&self, view: &dyn View, new: NewSpellings) -> Result<()> {
        for (id, name) in new.into_iter().take((view.writes_max() / 2).max(1)) {
            let Some(mut group) = Group::by_id(view, &id).await? else { continue };
            let Some(alias) = &mut group.alias else { continue };

            if spelling(&alias.name, alias.spelling.as_deref()).is_none() {
                alias.spelling = Some(name);
                self.invalidate_on_commit(view, GROUPS, &id);
                store::put(view, GROUPS, &id, &group)?;
            }
        }
        Ok(())
    }
}

/// Returns the stored spelling of a name. An older release keeps the spelling when it renames an alias.
fn spelling<'s>(name: &str, stored: Option<&'s str>) -> Option<&'s str> {
    stored.filter(|stored| *stored == name || store::folded(stored) == store::folded(name))
}
