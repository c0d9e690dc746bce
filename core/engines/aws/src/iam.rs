//! The calls of IAM for users and their access keys.

use cloud::aws::Propagation;
use jiff::Timestamp;
use sdk::{Result, Sensitive};
use serde::{Deserialize, Serialize};

use crate::api::{Api, NO_SUCH_ENTITY};

/// Number of access keys that IAM allows for a user.
pub(crate) const KEYS_MAX: usize = 2;

/// An access key of an IAM user.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct AccessKey {
    pub(crate) id: String,
    pub(crate) secret: Sensitive,
}

/// A user as IAM describes it.
pub(crate) struct Account {
    pub(crate) name: String,
    /// Unique ID of the user. A later user with the same name gets another ID.
    pub(crate) id: String,
    /// IDs of the access keys, the oldest first.
    pub(crate) keys: Vec<String>,
}

/// How a user has room for a new key, within the limit of [`KEYS_MAX`].
#[derive(Clone, Copy)]
pub(crate) enum KeySlot {
    /// The user had fewer keys than the limit.
    Free,
    /// The new key replaces a deleted one, which IAM may still count.
    JustFreed,
}

impl Api<'_> {
    /// Returns the user with this name, or else the user of the mount's credentials.
    /// `is_expected` works as in [`keys`](Self::keys).
    pub(crate) async fn account(
        &self,
        username: Option<&str>,
        is_expected: impl Fn(&[String]) -> bool,
    ) -> Result<Account> {
        let parameters = Vec::from_iter(username.map(|name| ("UserName", name)));
        let user = self.iam_retrying(&[NO_SUCH_ENTITY], "GetUser", &parameters).await?.ok()?;
        let name = user.text("User/UserName")?;
        let id = user.text("User/UserId")?;
        let keys = self.keys(&name, is_expected).await?;
        Ok(Account { name, id, keys })
    }

    /// Returns the IDs of the access keys of a user, the oldest first. IAM may return an outdated
    /// list, so this retries for some seconds until `is_expected` accepts the list. After that
    /// time, it returns the last list anyway.
    pub(crate) async fn keys(
        &self,
        username: &str,
        is_expected: impl Fn(&[String]) -> bool,
    ) -> Result<Vec<String>> {
        let mut propagation = Propagation::default();
        loop {
            let keys = self.list_keys(username).await?;
            if is_expected(&keys) || !propagation.wait().await {
                return Ok(keys);
            }
        }
    }

    async fn list_keys(&self, username: &str) -> Result<Vec<String>> {
        let user = &[("UserName", username)];
        let list = self.iam_retrying(&[NO_SUCH_ENTITY], "ListAccessKeys", user).await?.ok()?;
        let times = list.texts("AccessKeyMetadata/member/CreateDate")?;
        let ids = list.texts("AccessKeyMetadata/member/AccessKeyId")?;
        if times.len() != ids.len() {
            return Err(list.unexpected());
        }

        let times = times.iter().map(|time| time.parse::<Timestamp>().ok());
        let mut keys: Vec<_> = times.zip(ids).collect();
        keys.sort_by_key(|(time, _)| *time);
        Ok(keys.into_iter().map(|(_, id)| id).collect())
    }

    /// Creates an access key.
    pub(crate) async fn create_key(&self, username: &str, slot: KeySlot) -> Result<AccessKey> {
        let codes: &[&str] = match slot {
            KeySlot::Free => &[NO_SUCH_ENTITY],
            KeySlot::JustFreed => &[NO_SUCH_ENTITY, "LimitExceeded"],
        };
        let key =
            self.iam_retrying(codes, "CreateAccessKey", &[("UserName", username)]).await?.ok()?;
        let secret = key.text("AccessKey/SecretAccessKey")?.into();
        Ok(AccessKey { id: key.text("AccessKey/AccessKeyId")?, secret })
    }

    /// Deletes an access key. Returns false if IAM does not show it.
    pub(crate) async fn delete_key(&self, username: &str, id: &str) -> Result<bool> {
        let parameters = &[("UserName", username), ("AccessKeyId", id)];
        Ok(self
            .iam_retrying(&[NO_SUCH_ENTITY], "DeleteAccessKey", parameters)
            .await?
            .found()?
            .is_some())
    }
}
