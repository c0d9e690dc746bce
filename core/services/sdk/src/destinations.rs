//! Limits for the requests of one mount that wait for other systems.
//!
//! A destination is a system that can hang independently of the others, such as one database.

use fair::{KeyedLimiter, Load, Ticket};
use logical::{Code, Error, Result};

/// Maximum number of requests that wait for one destination.
const PER_DESTINATION_MAX: usize = 128;

/// Maximum number of requests that wait for all destinations of a mount.
const PER_MOUNT_MAX: usize = 1024;

/// A destination gets another slot only if more than this many are free for each slot that it
/// holds. So destinations that hang leave slots for the healthy ones, which need few.
const FREE_PER_TAKEN: usize = 4;

/// The number of waiting requests of a mount, by destination.
#[derive(Default)]
pub struct Destinations(KeyedLimiter);

impl Destinations {
    /// Counts a request until the result is dropped. Fails with the code `Unavailable` if too many
    /// wait for this destination.
    pub fn admit(&self, name: &str) -> Result<Ticket> {
        let has_room = |Load { of_key, total }| {
            of_key < PER_DESTINATION_MAX && of_key * FREE_PER_TAKEN < PER_MOUNT_MAX - total
        };
        let text = "too many requests already wait for the service that this request needs; \
                    check that service, and retry the request later";
        self.0.try_enter(name, has_room).map_err(|_| Error::new(Code::Unavailable, text))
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
            assert!(destinations.0.is_empty());
        }
    }
}
