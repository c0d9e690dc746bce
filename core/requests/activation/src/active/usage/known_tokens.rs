//! The labels of the stored tokens. They never change, so an activation reads each token only once.

use std::{
    collections::{HashMap, HashSet},
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::Duration,
};

use access::TokenEntry;

use super::ttl_bucket;

/// Maximum number of policy names in all distinct [`TokenLabels`]. Further ones keep only `root`.
const POLICY_NAMES_MAX: usize = 100_000;
/// Maximum length of a policy name that becomes a label.
const POLICY_BYTES_MAX: usize = 256;

/// The properties by which tokens are counted.
#[derive(Eq, Hash, PartialEq)]
pub(crate) struct TokenLabels {
    /// Type of the mount that has created the token.
    pub(crate) auth_method: String,
    pub(crate) creation_ttl: &'static str,
    pub(crate) policies: Vec<String>,
}

/// The labels of the tokens that the last count has found. Tokens with equal labels share them.
#[derive(Default)]
pub(crate) struct KnownTokens {
    /// Tokens by a hash of their ID, which takes less memory than the ID.
    tokens: HashMap<u64, KnownToken>,
    hasher: RandomState,
    distinct: HashSet<Arc<TokenLabels>>,
    /// Number of policy names in `distinct`.
    policy_names: usize,
}

struct KnownToken {
    labels: Arc<TokenLabels>,
    /// Whether the running count has found the token.
    is_found: bool,
}

impl KnownTokens {
    /// Returns the labels of a known token, and keeps them for the next count.
    pub(crate) fn find(&mut self, id: &str) -> Option<Arc<TokenLabels>> {
        let token = self.tokens.get_mut(&self.hasher.hash_one(id))?;
        token.is_found = true;
        Some(Arc::clone(&token.labels))
    }

    /// Adds a token, and returns its labels.
    pub(crate) fn add(
        &mut self,
        id: &str,
        entry: TokenEntry,
        auth_method: String,
    ) -> Arc<TokenLabels> {
        let creation_ttl = ttl_bucket(if entry.ttl.is_zero() { Duration::MAX } else { entry.ttl });
        let mut labels = TokenLabels { auth_method, creation_ttl, policies: entry.policies };
        labels.policies.retain(|name| name.len() <= POLICY_BYTES_MAX);
        if self.policy_names >= POLICY_NAMES_MAX && !self.distinct.contains(&labels) {
            labels.policies.retain(|name| name == "root");
        }
        labels.policies.shrink_to_fit();

        let labels = self.distinct.get(&labels).cloned().unwrap_or_else(|| Arc::new(labels));
        if self.distinct.insert(Arc::clone(&labels)) {
            self.policy_names += labels.policies.len();
        }

        let token = KnownToken { labels: Arc::clone(&labels), is_found: true };
        self.tokens.insert(self.hasher.hash_one(id), token);
        labels
    }

    pub(crate) fn forget(&mut self, id: &str) {
        self.tokens.remove(&self.hasher.hash_one(id));
    }

    /// Drops the tokens that the count has not found.
    pub(crate) fn end_count(&mut self) {
        self.tokens.retain(|_, token| std::mem::take(&mut token.is_found));
        self.distinct.retain(|labels| Arc::strong_count(labels) > 1);
        self.policy_names = self.distinct.iter().map(|labels| labels.policies.len()).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(known: &mut KnownTokens, id: &str, policies: Vec<String>) -> Vec<String> {
        let entry = TokenEntry { policies, ..TokenEntry::default() };
        known.add(id, entry, "token".into()).policies.clone()
    }

    #[test]
    fn policy_names_have_a_limit_and_are_freed_with_their_tokens() {
        let mut known = KnownTokens::default();
        let names = || vec!["app".to_owned(), "root".to_owned(), "x".repeat(POLICY_BYTES_MAX + 1)];
        add(&mut known, "large", vec!["p".to_owned(); POLICY_NAMES_MAX]);
        assert_eq!(add(&mut known, "kept", names()), ["root"]);
        known.end_count();

        assert!(known.find("kept").is_some());
        known.end_count();
        assert!(known.find("large").is_none());
        assert_eq!(add(&mut known, "new", names()), ["app", "root"]);
    }
}
