//! The sentences of the HA lock contract, with their cases and faulty providers.

use super::Rule;

pub(super) const RULES: &[Rule] = &[
    Rule::note(
        "The HA lock contract. The node that holds the lock tries to become the active node.",
    ),
    Rule::note(
        "The lock does not protect the data: the server does, because it checks for each write that \
         no other node has become active. The lock decides which node tries, and for how long it may \
         answer reads from memory.",
    ),
    Rule::note(
        "A shared storage that can compare and swap one key needs no lock of its own: the server \
         builds one.",
    ),
    Rule::note("The server renews the lock and repeats failed attempts."),
    Rule::tested(NO_BACKGROUND_WORK, "H06", "NeverExpires"),
    Rule::untested(
        NO_BACKGROUND_WORK,
        "the suite notices only background work that changes a lock",
    ),
    Rule::note("An open HA lock provider."),
    Rule::tested(
        GRANTED_TIME,
        "H06 H11 H12 H13 H15 H17 H18",
        "ExpiresEarly ForgetsOnRestart UsesWallClock RenewsInTwoSteps ForgetsRenewals KeepsExpiry \
         RoundsDown UsesTtlOfWaiter",
    ),
    Rule::untested(
        GRANTED_TIME,
        "the suite does not wait for a lock that lasts much longer than -ttl, and all its instances \
         have one clock",
    ),
    Rule::tested(
        "This must hold even if the connection to the lock service breaks, so it is at most `ttl`. \
         A lock that a broken connection releases cannot promise this and returns zero.",
        "H01 H10 H14",
        "PromisesTooMuch ReleasesWithConnection RenewsWithoutService",
    ),
    Rule::note(
        "The lock of a clustered storage always guarantees its time. There, zero means that the time \
         has already passed. It still proves that the node was the leader after the call began. \
         Plugin files return whole milliseconds, and always round down.",
    ),
    Rule::tested(
        "Opening or closing an instance must not release a lock in this time. After a reload of the \
         plugin, the owner renews its lock through the new instance.",
        "H20",
        "ReleasesOnOpen ReleasesOnClose ReleasesWantedOnClose RenewsOnlyOwnLocks",
    ),
    Rule::tested(
        "A lock expires by the clock of its service, or by the monotonic clock of the node that \
         waits for it. A provider never compares the clocks of two machines.",
        "H12",
        "UsesWallClock",
    ),
    Rule::tested(
        "If the service responds with an error, the lock is not reported as granted, lost or \
         released.",
        "H22",
        "TakesErrorForFreeLock TakesErrorForLostLock IgnoresFailedRelease",
    ),
    Rule::tested(
        "Acquires the lock `key` for `owner`, which is a random ID of this acquisition.",
        "H01 H21",
        "IgnoresKey TruncatesOwners",
    ),
    Rule::tested(
        "Waits until the lock is free or the deadline of the call passes.",
        "H02 H03 H16",
        "WaitsTooLong NoticesOnlyExpiry KeepsLeavers ExpiresInSecondStep",
    ),
    Rule::tested(
        "Returns `None` if another owner still holds the lock.",
        // If H20 is skipped, the other cases have used only one instance.
        "H02 H07 H20",
        "NeverExcludes FailsIfHeld",
    ),
    Rule::note("The provider may return `None` earlier; the server then calls again."),
    Rule::tested(
        "An owner that already holds the lock gets it again.",
        "H08",
        "ExcludesHolder CountsAcquisitions",
    ),
    Rule::tested("Extends the HA lock to `ttl` from now.", "H18", "RenewsNothing"),
    Rule::tested(
        "Returns `None` if `owner` does not hold the lock. A success must prove that no other owner \
         has held the lock since `owner` acquired it.",
        "H04 H18",
        "RenewsForAll RenewsFreeLocks SetsExpiryForAll",
    ),
    Rule::note("While the service is slow, `ttl` grows."),
    Rule::tested(
        "Releases the HA lock if `owner` holds it.",
        "H05 H15",
        "ReleasesNothing ReleasesForAll ReleasesInTwoSteps",
    ),
    Rule::tested("Also succeeds if it does not.", "H05", "FailsIfNotHeld"),
    // A plugin file cannot declare this. The tests of the bundled locks check it.
    Rule::note(
        "Reports whether the renewals of one owner may overlap, and take effect in any order without \
         shortening what another has granted. The server then starts a renewal beside a slow one.",
    ),
    Rule::note(
        "Reports whether a node without an address runs alone, instead of failing. Only the lock that \
         the server builds on a storage says so.",
    ),
];

const NO_BACKGROUND_WORK: &str = "A provider does no background work.";
const GRANTED_TIME: &str = "`acquire` and `renew` return for how long the lock excludes all other \
                            owners, counted from the **start** of the call.";
