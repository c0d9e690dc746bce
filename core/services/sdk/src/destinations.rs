//! Limits for the requests of one mount that wait for other systems.
//!
//! A destination is a system that can hang independently of the others, such as one database.

use std::collections::BTreeMap;

use logical::{Code, Error, Result};
use parking_lot::Mutex;

/// Maximum number of requests that wait for one destination.
const PER_DESTINATION_MAX: usize = 128;

/// Maximum number of requests that wait for all destinations of a mount.
const PER_MOUNT_MAX: usize = 1024;

/// Number of slots that must be free for each one that a destination has, before it gets another.
/// So destinations that hang leave slots for the healthy ones, which need few.
const FREE_PER_TAKEN: usize = 4;

/// The number of waiting requests of a mount, by destination.
#[derive(Default)]
pub struct Destinations(Mutex<BTreeMap<String, usize>>);

/// A request that counts for its destination until this value is dropped.
pub struct DestinationPermit<'a> {
    destinations: &'a Destinations,
    name: &'a str,
}

impl Destinations {
    /// Counts a request. Fails with the code `Unavailable` if too many wait for this destination.
    pub fn admit<'a>(&'a self, name: &'a str) -> Result<DestinationPermit<'a>> {
        let mut counts = self.0.lock();
        let taken = counts.get(name).copied().unwrap_or_default();
        let free = PER_MOUNT_MAX - counts.values().sum::<usize>();
        if taken >= PER_DESTINATION_MAX || taken * FREE_PER_TAKEN >= free {
            let text = "too many requests already wait for the service that this request needs; \
                        check that service, and retry the request later";
            return Err(Error::new(Code::Unavailable, text));
        }
        counts.insert(name.to_owned(), taken + 1);
        Ok(DestinationPermit { destinations: self, name })
    }
}

impl Drop for DestinationPermit<'_> {
    fn drop(&mut self) {
        let mut counts = self.destinations.0.lock();
        match counts.get_mut(self.name) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(counts.remove(self.name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hanging_destinations_leave_slots_for_a_healthy_one() {
        let destinations = Destinations::default();
        for (count, admitted, has_room) in [(1, 128, true), (100, 988, true), (2000, 1024, false)] {
            let names: Vec<String> = (0..count).map(|it: usize| it.to_string()).collect();
            let requests = names.iter().cycle().take(2000);
            let permits: Vec<_> = requests.filter_map(|it| destinations.admit(it).ok()).collect();
            assert_eq!(permits.len(), admitted);
            assert_eq!(destinations.admit("healthy").is_ok(), has_room);
            drop(permits);
            assert!(destinations.0.lock().is_empty());
        }
    }
}
