//! The node's part in the removal of a user or role: it drops the cached tokens, and runs the sweep
//! that revokes them (`access/src/token/removed.rs`).
//!
//! A sweep has no stored intent, because a performance secondary receives only the new counter of
//! the auth method. The storage key of that counter stands for the sweep in the queue of intents.

use std::sync::Arc;

use barrier::Transaction;
use jiff::Timestamp;
use logical::{Namespace, Result, View, read_each};
use mount::MountClass;
use sdk::removals::COUNTER_KEY;

use crate::active::{Active, namespaces::NamespaceState};

/// Returns the data prefix of an auth method, if `key` is that of its counter of removals. `key` is
/// relative to its namespace.
pub(crate) fn mount_of_counter(key: &str) -> Option<&str> {
    let prefix = key.strip_suffix(COUNTER_KEY)?;
    let is_data_prefix = prefix.ends_with('/') && prefix.matches('/').count() == 2;
    let is_of_auth_method = mount::keys::class_of_data(prefix) == Some(MountClass::Auth);
    (is_data_prefix && is_of_auth_method).then_some(prefix)
}

impl Active {
    /// Makes the removals of a transaction take effect when it commits.
    pub(super) fn apply_removals_on_commit(&self, transaction: &Transaction) {
        let counters = transaction.filter_puts(|key, _| {
            mount_of_counter(Namespace::split_key(key).1).map(|_| key.to_owned())
        });

        for key in counters {
            let (uuid, _) = Namespace::split_key(&key);
            let Some(namespace) = self.namespaces.if_loaded(uuid) else { continue };

            let queue = Arc::clone(&self.intents);
            transaction.on_commit(Box::new(move || {
                namespace.access.tokens.forget_all();
                queue.add_unstored(key);
            }));
        }
    }

    /// Makes the removals take effect that another node has committed. `key` is that of the counter,
    /// relative to the namespace.
    pub(super) fn apply_received_removals(&self, namespace: &NamespaceState, key: &str) {
        namespace.access.tokens.forget_all();

        // A standby has no claim, and no worker that would empty the queue.
        if self.claim.is_some() {
            self.intents.add_unstored(format!("{}{key}", namespace.namespace.storage_prefix()));
        }
    }

    /// Queues the sweeps that an earlier activation may have left in a namespace.
    pub(crate) async fn inherit_sweeps(&self, namespace: &NamespaceState) -> Result<()> {
        let routes = namespace.mounts.routes();
        let methods = routes.all().iter().filter(|it| it.class == MountClass::Auth && !it.builtin);
        let keys = Vec::from_iter(methods.map(|it| format!("{}{COUNTER_KEY}", it.data_prefix())));

        let transaction = self.begin();
        let view: &dyn View = &namespace.view(&transaction);
        let stored =
            read_each(keys, |key| async move { Ok(view.contains(&key).await?.then_some(key)) });

        for key in stored.await? {
            self.intents.add_unstored(format!("{}{key}", namespace.namespace.storage_prefix()));
        }
        Ok(())
    }

    /// Does one step of the sweep of the auth method with this data prefix, and queues the next one.
    pub(crate) async fn continue_sweep(
        &self,
        namespace: &NamespaceState,
        view: &dyn View,
        data_prefix: &str,
        now: Timestamp,
    ) -> Result<()> {
        // A disabled auth method has lost all its tokens, and its data must not be written again.
        let Some(mount) = namespace.mounts.by_data_prefix(data_prefix) else { return Ok(()) };
        if !mount.is_enabled(view).await? {
            return Ok(());
        }

        let tokens = &namespace.access.tokens;
        if tokens.sweep_removed(view, &mount.view(view), mount.path(), now).await? {
            let key = format!("{}{data_prefix}{COUNTER_KEY}", namespace.namespace.storage_prefix());
            let queue = Arc::clone(&self.intents);
            view.on_commit(Box::new(move || queue.add_unstored(key)));
        }
        Ok(())
    }
}
