//! Detection of nodes that hold an HA lock at the same time.

use tokio::time::Instant;

#[cfg(test)]
mod tests;

/// A period in which a node may assume that it holds the HA lock.
#[derive(Clone, Copy, Debug)]
pub(super) struct HoldingPeriod {
    pub(super) node: usize,
    pub(super) from: Instant,
    pub(super) until: Instant,
}

/// Checks that no two nodes held the HA lock at the same time.
pub(super) fn check_no_overlap(mut periods: Vec<HoldingPeriod>) -> Result<(), String> {
    // A period is empty if the response was slow.
    periods.retain(|period| period.from < period.until);
    periods.sort_by_key(|period| period.from);
    for pair in periods.windows(2) {
        if let [first, second] = pair
            && first.until > second.from
        {
            let both = first.until - second.from;
            return Err(format!(
                "the nodes {} and {} both held the lock for {both:?}",
                first.node, second.node
            ));
        }
    }
    Ok(())
}
