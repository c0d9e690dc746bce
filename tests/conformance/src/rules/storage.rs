//! The rules of the storage contract.

use super::Rule;

pub(super) const RULES: &[Rule] = &[
    Rule::note(
        "The storage contract: an ordered map from keys to encrypted values. An open storage \
         provider.",
    ),
    Rule::tested("`check_key` defines valid keys.", "S07 S11", "FoldsCase TruncatesKeys"),
    Rule::tested("`a` and `a/b` may both exist.", "S06 L02", "HidesKeysBesideFolders"),
    Rule::tested("Values are opaque bytes.", "S03 S09", "StoresText"),
    Rule::tested(
        "Every value has a `Version`.",
        "V01 V02 F13",
        "SharesVersions ReadsVersionSeparately",
    ),
    Rule::tested(
        "Two different values of a key never have the same version, not even if the key was \
         deleted in between.",
        "V03 S09 D05",
        "HashesOnlyTheStart CountsPerKey ForgetsRevision RecountsVersions RestartsVersions",
    ),
    Rule::tested(
        "Every call is linearizable: it sees all writes that were acknowledged before, through \
         any instance on any node.",
        "C01 C03 S05 S09 F10 F13 F16",
        "CachesAbsence CachesListings JoinsRunningReads RepeatsUncheckedWrites RepeatsDeletions \
         KeepsLargeValue KeepsOldChunks WritesChunksInPlace PrunesFolders KeepsLateAnswers \
         ResendsDuringCall",
    ),
    Rule::tested(
        "Acknowledged writes are durable.",
        "D01 D02 D03 D04 D05 D07 F15 F19",
        "KeepsNothing ReloadsOnlySmallValues LosesNewestWrite IgnoresFailedDeletions \
         ResendsDeletions IgnoresFailedChunks",
    ),
    Rule::untested(
        "Acknowledged writes are durable.",
        "the suite causes no loss of power and no failover within a service",
    ),
    Rule::tested("The server calls all methods concurrently.", "B04 C01 L09", "ChecksFirst"),
    Rule::tested(
        "The error of a write that may have taken effect has `maybe_applied` set.",
        "F05 F10",
        "HidesUnknownOutcomes",
    ),
    Rule::tested(
        "An abandoned write must not arrive later. A storage sends no write after the end or the \
         deadline of its call, and resets the connection of an unanswered one, so that the kernel \
         stops resending.",
        "F23",
        "QueuesWrites QueuesDeletions QueuesSwaps QueuesUntilDeadline FlushesWithNextWrite \
         RetriesAfterBreak RetriesAfterTimeout KeepsCancelledWrites AbandonsItsTask \
         ResendsFailedWrites",
    ),
    Rule::untested(
        "An abandoned write must not arrive later.",
        "the suite drops no packets, so it cannot see what the kernel resends",
    ),
    Rule::tested(
        "A failed request to the service is an error, and never a missing key, the end of a \
         listing or a completed write.",
        "F20 F21 F22",
        "EndsListingAtError TakesErrorForAbsence IgnoresThrottledWrite TrustsGateway",
    ),
    Rule::tested(
        "Returns the storage's capabilities and limits.",
        "S08 B08 B12 B13 B14",
        "IgnoresLateChecks PublishesManyBytesInParts",
    ),
    Rule::tested("They must not change while the storage is open.", "S03", "LearnsLimitsLate"),
    Rule::tested(
        "Returns the value of a key and its version, or `None` if the key does not exist.",
        "S01 S03 S04 F17",
        "TakesEmptyForAbsent TakesCutsForAbsence EndsValueAtError",
    ),
    Rule::tested(
        "Lists the immediate children of `prefix`, which is empty or ends in `/`.",
        "L01 L05 L06 L08 L10",
        "SkipsNeighbours ListsNoTop MatchesPatterns",
    ),
    Rule::tested(
        "The names are relative to `prefix` and in byte order: a key as `name`, a subtree once \
         as `name/`.",
        "L01 L02",
        "ListsFoldersLast",
    ),
    Rule::tested(
        "Only names greater than `after` are returned; `after` need not exist.",
        "L03 L04",
        "NeedsExistingAfter",
    ),
    Rule::tested(
        "If `limit` is 0, the storage chooses the size of the page.",
        "L01 L07",
        "TakesZeroAsLimit ScansFewKeys FoldsFewRows HasCappedService",
    ),
    Rule::untested(
        "The storage must not read values for this.",
        "the suite cannot see what a listing reads",
    ),
    Rule::tested(
        "Applies all writes in order, or none of them.",
        "B01 B02 B07 B12 B14 F05 F14 F15",
        "DeletesLast WritesOneByOne SplitsLargeBatches LeavesTransactionsOpen",
    ),
    Rule::untested(
        "Applies all writes in order, or none of them.",
        "the suite cannot stop a process between two of its writes to a file",
    ),
    Rule::tested(
        "Returns the new version of each written key, in the order of `writes`; a deletion has \
         the version `Version::NONE`.",
        "V01 F13",
        "ReturnsOldVersions OmitsVersionsOfDeletions ReadsVersionsBack",
    ),
    Rule::tested(
        "All checks hold at the instant at which the writes become visible.",
        // If S05 is skipped, the other cases have used only one instance.
        "B04 B05 B10 B11 B15 B16 F11 F12 S05",
        "ChecksFirst ComparesItself ChecksAbsenceFirst ChecksDeletionsFirst \
         ChecksMixedBatchesFirst LocksInProcess CachesChecks",
    ),
    Rule::tested(
        "If a check fails, nothing is written, and the error is `Error::check_failed` with the \
         index of the check.",
        "B03 B09 B13 B15 S09",
        "NamesFirstCheck KeepsOneCheckPerKey SkipsBatchesWithoutWrites DeletesDespiteConflict \
         WritesChunksBeforeChecks",
    ),
    Rule::tested(
        "Declares that `apply` accepts one put with one check of the same key.",
        "B17",
        "IgnoresSwapCheck WritesDespiteConflict ChecksFirst",
    ),
    Rule::tested("Deleting a missing key succeeds.", "S02", "RefusesMissingKeys"),
    Rule::note(
        "The server passes no more writes and checks than `Capabilities` allow. So a storage \
         without atomic batches gets exactly one write.",
    ),
    Rule::tested(
        "Otherwise, one call may contain the batches of several requests (group commit), and may \
         check or write a key more than once.",
        "B02 B03 V01",
        "DeletesLast KeepsOneCheckPerKey",
    ),
    Rule::tested(
        "Checks that the storage can be used. The check fails at most 30 seconds after the \
         storage has lost its service, and succeeds again when the service is back.",
        "S10 F18",
        "IsAlwaysHealthy StaysUnhealthy",
    ),
    Rule::untested(
        "The check fails at most 30 seconds after the storage has lost its service, and succeeds \
         again when the service is back.",
        "the suite waits for this only after closed connections, not for a silent service",
    ),
    Rule::tested(
        "The error `corrupt` means that the open storage is unreliable, for example after a \
         failed fsync.",
        "F18",
        "TakesOutageForCorruption",
    ),
    Rule::untested(
        "The error `corrupt` means that the open storage is unreliable, for example after a \
         failed fsync. A storage never ends the process itself. It refuses writes until the \
         server has exited.",
        "the suite causes no disk errors",
    ),
    Rule::note(
        "The server then exits, because only a newly opened storage knows which data is stored.",
    ),
    Rule::tested("Closes the storage's connections and files.", "D03 Y02 Y03 Y04", "KeepsFileLock"),
    Rule::note("No call follows."),
    Rule::tested(
        "Returns the storage's cluster management interface, if the nodes store the data \
         themselves.",
        "U05",
        "ClaimsCluster",
    ),
    Rule::note(
        "Writes one value without checks, through `apply`. Returns its version. Deletes one key \
         without checks, through `apply`. Succeeds if the key does not exist. Providers do not \
         implement this method.",
    ),
    Rule::tested(
        "Time at which the server stops waiting for the call. A provider derives the timeouts \
         of its own connections from it.",
        "F03 F19",
        "IgnoresDeadlines WritesWithoutDeadline",
    ),
    Rule::untested(
        "The store has no space left. Nothing was written, and reads still work.",
        "the suite causes no disk errors",
    ),
];

/// Further gaps of a storage whose nodes replicate the data among themselves.
pub(super) const CLUSTERED: &[Rule] = &[Rule::untested(
    "Every call is linearizable: it sees all writes that were acknowledged before, through \
         any instance on any node. Acknowledged writes are durable. Returns the storage's \
         cluster management interface, if the nodes store the data themselves.",
    super::ONE_NODE,
)];

/// The gap of a run in which `D01` only drops instances, which can still flush their buffers.
pub(super) const NO_KILL: &Rule = &Rule::untested(
    "Acknowledged writes are durable.",
    "no process was killed in D01; run plugin test with a regular file as -config, or implement \
     Factory::write_and_kill",
);
