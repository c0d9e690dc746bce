//! A bounded set of parsed policies, with which the warnings of a policy write compare.
//!
//! It saves each write a list and many reads. No access decision uses it.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Instant,
};

use jiff::Timestamp;
use logical::{Error, Result, View, Walk, budget};
use policy::Policy;

use super::{FOLDER, Policies, RESPONSE_WRAPPING};
use crate::PolicyRecord;

/// Maximum number of policies, and their total size.
const POLICIES_MAX: usize = 256;
const BYTES_MAX: usize = 1 << 20;

/// A policy and the length of its text, once it was read. A change replaces the whole slot, so a
/// concurrent read cannot store the old text.
type Slot = Arc<OnceLock<Option<(Arc<Policy>, usize)>>>;

#[derive(Debug, Default)]
pub(super) struct Sample {
    is_listed: bool,
    slots: BTreeMap<String, Slot>,
}

impl Sample {
    /// Notes that a policy must be read, if the sample has it or has room for it.
    pub(super) fn outdate(&mut self, name: &str) {
        if self.slots.len() < POLICIES_MAX || self.slots.contains_key(name) {
            self.slots.insert(name.to_owned(), Slot::default());
        }
    }

    /// Removes a deleted policy, unless it was written again.
    fn remove(&mut self, name: &str, slot: &Slot) {
        if self.slots.get(name).is_some_and(|it| Arc::ptr_eq(it, slot)) {
            self.is_listed &= self.slots.len() < POLICIES_MAX;
            self.slots.remove(name);
        }
    }
}

impl Policies {
    /// Returns up to 256 policies other than `written`, which may have expired since `parse` read
    /// them. Reads no further policy after the `deadline`. Also reports whether these are all policies.
    pub async fn sample(
        &self,
        view: &dyn View,
        written: &str,
        now: Timestamp,
        deadline: Instant,
        parse: fn(&PolicyRecord, Timestamp) -> Option<Arc<Policy>>,
    ) -> Result<(Vec<Arc<Policy>>, bool)> {
        let (mut policies, mut bytes) = (Vec::new(), 0);
        let slots = self.sample_slots(view).await?;
        let mut is_complete = slots.len() < POLICIES_MAX;
        for (name, slot) in slots {
            if bytes > BYTES_MAX {
                is_complete = false;
                // This frees the memory of the policy.
                self.cache.sample.lock().outdate(&name);
            } else if name != written && name != RESPONSE_WRAPPING {
                if slot.get().is_none() && Instant::now() < deadline {
                    budget::spend(1).await;
                    match Error::unless_damaged(self.get(view, &name, now).await)? {
                        Some(None) => {
                            self.cache.sample.lock().remove(&name, &slot);
                            continue;
                        }
                        found => {
                            let sized = |it: PolicyRecord| Some((parse(&it, now)?, it.text.len()));
                            drop(slot.set(found.flatten().and_then(sized)));
                        }
                    }
                }
                if let Some(Some((policy, length))) = slot.get() {
                    bytes += *length;
                    policies.push(Arc::clone(policy));
                } else {
                    is_complete = false;
                }
            }
        }
        Ok((policies, is_complete))
    }

    async fn sample_slots(&self, view: &dyn View) -> Result<BTreeMap<String, Slot>> {
        let is_listed = self.cache.sample.lock().is_listed;
        let names = match is_listed {
            true => Vec::new(),
            false => Walk::new(view, FOLDER).take(POLICIES_MAX).await?,
        };
        let mut sample = self.cache.sample.lock();
        sample.is_listed |= !is_listed;
        for name in names {
            if !sample.slots.contains_key(&name) {
                sample.outdate(&name);
            }
        }
        Ok(sample.slots.clone())
    }
}
