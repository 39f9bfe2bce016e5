package plantedbug

// Bug is a planted bug.
type Bug uint8

// These are the bugs, each with its effect.
const (
	None                    Bug = iota
	AckBeforeFsync              // a chunk server answers a Sync without syncing the disk
	FenceNotPersisted           // a fence is kept only in memory
	FenceNotOnRecoveryReads     // recovery reads are not checked against the fence
	NeverForCorrupt             // a fenced shard omits the stripes that it cannot read, as if it never had them
	StaleGenerationAccepted     // a shard answers requests for another generation
	IncarnationIgnored          // a Sync succeeds although a restart lost the appends that it should cover
	SeqGapNotCut                // recovery continues past a missing seq
	MovedBeforeDurable          // a shard's new location is recorded before the shard is written
	DeletedBeforeProof          // an orphaned shard is deleted before its segment is complete without it
	PaddingNotZeroed            // the padding of a stripe's last unit is not zeroed
	LeaseByWallClock            // a shard that was idle for long is listed unfenced, as if the lease had expired
	FlushErrorDropped           // a writer treats a failed sync as successful
	LastCutTrusted              // recovery does not look for the stripes that a closed epoch kept
	RootBeforeFlush             // a map root is recorded, and retires segments, before what it covers is flushed
	BarrierUnflushed            // a snapshot barrier is answered with the acknowledged seq instead of the flushed one
	FreedWhileReachable         // a snapshot does not hold a segment that begins before it and ends after it
	PinForgotten                // a removed snapshot is freed while a client reads it
	RelocationBlind             // a relocation does not check for writes that happened meanwhile
	SyncCoversLater             // a writer assumes that a sync covers appends stored while it was in flight
	LogFreedBeforeSync          // units leave the append log before their data file is synced
	StraddlerNotReplayed        // a sealed segment that a map root partly covers is not replayed
	FirstRotOnly                // only the first of several corrupt ranges in a reply is reconstructed
	RefusedWhileReclaiming      // a write fails for lack of space while other volumes' garbage can be collected
	SnapshotsKeepGarbage        // segments that snapshots hold are never compacted
	FreedUnderAClone            // a compaction frees segments before the clones have caught up
	SilenceIsAbsence            // a reader takes a shard that does not answer for one that lacks a stripe
	WrongExtent                 // the map points to an adjacent place; the product itself must catch this and the next four
	ShiftedReply                // a reply has the blocks and checksums of the preceding position
	StaleReadBuffer             // a part of a reply's buffer holds another block
	StaleWriteBuffer            // a unit's buffer is reused between its encoding and its append
	MisdirectedWrite            // a block is also written over its neighbour
	CommitBeforeFlush           // a node commits extents that it has not flushed; this and all below are in file systems
	ReplyBeforeLog              // a name server answers a change before it is in the log
	RetryDoneTwice              // a name server forgets its replies
	OpenFileFreed               // garbage is discarded though a node has the file open
	SnapshotFileFreed           // garbage is discarded though a snapshot has it
	ReplacedServerAnswers       // a name server answers lookups without its lease
	LockGrantedTwice            // a name server stores a lock without checking the other nodes' locks
	LostLockIgnored             // a program keeps changing files after its lock has ended with the session
	UnlockBeforeCommit          // a lock is released before what was written under it is committed
	TurnOnOldContent            // a node that gets the write lock keeps its stale content
	ReplayOverConflict          // a node replays its redo log over what another node has written meanwhile
	ChangeUnderLease            // a name server changes a name while another node may answer from its cache
	last
)

var names = [...]string{"none", "ack before fsync", "fence not persisted", "fence not on recovery reads", "never had it for a CRC error",
	"stale generation accepted", "incarnation ignored", "seq gap not cut", "placement moved before the new shard is durable",
	"delete before proof", "padding not zeroed", "lease by wall clock", "flush error dropped", "what was decided is not looked for",
	"map root before flush", "barrier answered before flush", "freed while reachable", "an open snapshot freed", "relocation over a newer write",
	"sync covers later appends", "log freed before the data file is synced", "half-covered segment not replayed", "only the first rot is decoded",
	"refused while space is reclaimed", "snapshots keep garbage", "freed under a clone", "silence taken for absence",
	"wrong extent", "shifted reply", "stale read buffer", "stale write buffer", "misdirected write",
	"file committed before its flush", "name change answered before its log", "name change done twice", "open file freed", "file of a snapshot freed",
	"replaced name server answers", "lock granted twice", "lost lock ignored", "unlock before commit", "turn on old content",
	"replay over a conflict", "change under a lease"}

// String returns the bug's name.
func (b Bug) String() string { return names[b] }

// InFileSystem reports whether only a seed with a file system can find the bug.
func (b Bug) InFileSystem() bool { return b >= CommitBeforeFlush }

// GivesWrongBlock reports whether the product's own checks must catch the bug, whatever the data.
func (b Bug) GivesWrongBlock() bool { return b >= WrongExtent && b <= MisdirectedWrite }

// All lists the bugs.
func All() (list []Bug) {
	for b := None + 1; b < last; b++ {
		list = append(list, b)
	}
	return list
}
