//! Events that the scenarios are meant to bring about. One that never happens is a hole in them.

macro_rules! events {
    ($( $name:ident $text:literal $(, logged $message:literal)?; )*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Rare {
            $( $name, )*
        }

        impl Rare {
            pub const ALL: &[Self] = &[$( Self::$name, )*];

            pub fn text(self) -> &'static str {
                match self {
                    $( Self::$name => $text, )*
                }
            }

            /// Returns the event that a node's log message reports.
            pub fn logged_as(message: &str) -> Option<Self> {
                $($( if message.starts_with($message) {
                    return Some(Self::$name);
                } )?)*
                None
            }
        }
    };
}

events! {
    Truncation "a follower truncates after an election", logged "log truncated";
    BelowMinIsr "an ISR falls below min.insync.replicas";
    LoneLeaderLosesPower "a leader without followers or a flush setting loses power";
    EligibleElected "an eligible leader replica is elected";
    FullStop "a healthy cluster is stopped, and one broker stays down";
    LastLeaderTooLate "the wait for a last leader ends", logged "the last leader of";
    AcknowledgedDropped "a former leader sets records with acks=1 aside", logged "dropped records with acks=1";
    MostCompleteElected "the most complete replica is elected", logged "the most complete replica";
    WipedInBlackout "a broker loses its disks while all nodes are down";
    WipedWithShortIsr "the same while a replica is out of sync";
    Restored "a partition's directory is restored from an older copy";
    LossReported "a replica reports dropped records", logged "committed records are dropped";
    Rot "a disk damages committed records";
    RotEverywhere "three replicas of a partition are damaged at once";
    RotWithAborted "a batch is damaged together with its index of aborted transactions";
    ReadRefused "a disk refuses to read a segment", logged "the disk has refused a read";
    Salvaged "a file that was unreadable gives its records back", logged "a file that was unreadable";
    MetadataUnreadable "a file of the metadata log becomes unreadable";
    MetadataRenewed "damaged metadata files are replaced", logged "replaced the damaged metadata";
    DamageAtLoad "recovery keeps what follows damage", logged "a segment is damaged; keeping";
    Mended "a segment is repaired from its own batches", logged "repaired a damaged segment";
    Filled "a hole is filled from another copy", logged "repaired missing records";
    ProducersRestored "the producer state is restored after a repair", logged "restored the producer state";
    LastGoodAddress "a node uses the last good address of a name", logged "DNS is slow or fails";
    Unreached "a restarted broker cannot be reached", logged "cannot reach a restarted broker";
    RemovedEarly "a silent broker leaves ISRs before its session ends", logged "most controllers have not heard";
    Evicted "a follower that cannot fetch leaves an ISR early", logged "followers cannot reach this leader";
    LeftToFollowers "a leader that no follower reaches hands over", logged "no follower can reach this broker";
    CutOff "a leader without a lease refuses writes", logged "this broker hears neither the controllers";
    CrashAfterCut "a node loses links, and then crashes";
    TwoLeaders "a deposed leader still leads";
    TornSegment "recovery cuts off a torn batch", logged "truncating invalid bytes";
    LostPagesRewritten "a start writes pages again that a failed sync has lost", logged "wrote bytes again";
    LostSegmentEnd "recovery finds a hole before a segment", logged "the previous segment has lost its last records";
    ShorterAfterCrash "a replica returns without records that it had committed";
    BrokerWiped "a broker loses its disks";
    VoterWiped "a voter loses its disks";
    SecondDiskWiped "a broker loses one of its two disks";
    DiskUnmounted "a node starts without its second disk";
    ReplicasWait "replicas wait for a missing disk", logged "a log directory is missing";
    DuplicateSetAside "a disk returns with logs that were created again", logged "marked the partition's duplicate";
    DiskFilled "a disk runs short of space", logged "the disk is short of space";
    LeftFullDisk "a leader with a full disk hands over", logged "the disk is full; handing over";
    CrashInCall "a node crashes inside a call to its disk";
    RoleWaits "a new role waits for a write", logged "the replica takes its new role when";
    CreationWaits "a new log waits for its disk", logged "the partition is offline until its disk";
    MetadataAheadOfDisk "a broker gets metadata ahead of its disk";
    FailedLogDir "a log directory fails", logged "log directory failed";
    StalledLogDir "a log directory stalls", logged "the log directory has stalled";
    BehindLogStart "a follower is outside of its leader's log", logged "the follower's log end offset is outside";
    Compacted "a log is compacted", logged "compacted a log";
    Reassigned "a reassignment removes a replica", logged "replica removed after a reassignment";
    ThrottledMoveEnds "a move ends while another waits for the throttle";
    MovedLogDir "a replica moves to another log directory", logged "the replica has moved";
    TopicDeleted "a topic is deleted", logged "topic deleted";
    SegmentCopied "a segment is copied to the store", logged "copied a segment to the store";
    CopyFailed "a copy to the store fails", logged "tiered storage has failed";
    RemoteReadFailed "a read from the store fails", logged "cannot read from remote storage";
    CopyDeleted "an unfinished copy is deleted", logged "deleted a remote segment";
    StartFromStore "a follower starts from the store", logged "log restarted from remote storage";
    ControllerChanged "another controller becomes active";
    MajorityLost "a controller loses or regains its majority", logged "contact with a majority";
    TornJournal "recovery cuts off a torn Raft entry", logged "truncated a torn chunk";
    SnapshotReceived "a node receives a metadata snapshot", logged "received a metadata snapshot";
    VotersChanged "the voters change", logged "changing the voters";
    VoterRanAsBroker "a voter runs as a broker only";
    JournalRestarted "a returning voter restarts its Raft journal", logged "restarting the Raft journal";
    VoterMoved "a voter moves to another address";
    RetryOfCommitted "a producer retries a batch that is committed";
    RetryOfPipeline "a producer retries several batches at once";
    MarkerAfterMove "a marker comes from a coordinator that has moved";
    MarkerInFlight "a leader is replaced with a marker in flight", logged "a leader was replaced with transaction";
    MarkerUnanswered "a request with markers fails", logged "transaction markers could not be sent";
    LateRequestCounts "a late request or marker breaks a transaction of version 1";
    StableBeforeMarker "a last stable offset passes a marker that is loaded, and not replicated";
    MarkerWithoutRecords "a marker finds no open transaction";
    Fenced "a running transaction is fenced or times out";
    UnknownOutcome "a producer does not learn whether it has committed";
    SentToFollower "a consumer is sent to a follower";
    LeftFetchSession "a partition leaves a consumer's fetch session";
    ConsumerBehindStart "a consumer falls behind the log start";
    LateOffsetCommit "a late commit replaces a newer offset";
    ReadAgain "a group resumes below its last commit, after a power cut took records";
    MemberFenced "a group member is expelled";
    PartitionHandedOver "a partition passes to another group member";
    SchemaDeleted "a schema is deleted for good";
    Redelivery "a share group delivers a record again";
    ClockJumped "a wall clock jumps";
    Promoted "a mirror is promoted (--mirror)";
    FailedOver "a mirror fails over (--mirror)";
    MirrorSkipped "the source's log start overtakes a mirror (--mirror)", logged "the mirror skips";
    CopyCompared "the source's compaction overtakes a mirror (--mirror)", logged "compared a copy with its source";
    CrashInStop "a node goes down while a mirror stops (--mirror)";
    TailReplaced "a follower's copy differs from its leader's (--mirror)", logged "replaced mirrored records";
    CopyHealed "a damaged replica at the destination heals (--mirror)";
    AbortedByStop "a mirror's stop aborts a transaction (--mirror)";
    ProducerIdCollides "a new producer has the id of a copied one (--mirror)";
}
