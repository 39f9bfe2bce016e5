package plantedbug

// Bug is a planted bug.
type Bug uint8

// The bugs, by what they do.
const (
	None                    Bug = iota
	AckBeforeFsync              // a chunk server's Sync answers without a sync of the disk
	FenceNotPersisted           // a fence stands in memory alone
	FenceNotOnRecoveryReads     // a recoverer's reads are not held against the fence
	NeverForCorrupt             // a fenced shard leaves out what it can't read, as if it never had it
	StaleGenerationAccepted     // a shard answers for a generation that it is not
	IncarnationIgnored          // a Sync is taken after a restart lost what it is to cover
	SeqGapNotCut                // recovery goes on behind a missing seq
	MovedBeforeDurable          // a shard's new place is recorded before the shard is made
	DeletedBeforeProof          // a leftover goes before its segment is whole without it
	PaddingNotZeroed            // what pads a stripe's last unit is not zeros
	LeaseByWallClock            // a shard that was quiet for long is listed unfenced: the lease must be over
	FlushErrorDropped           // a writer takes a failed sync for a good one
	LastCutTrusted              // recovery does not look for what a closed epoch kept
	RootBeforeFlush             // a map root is recorded, and retires segments, before what it covers is flushed
	BarrierUnflushed            // a snapshot barrier is answered with what is acknowledged
	FreedWhileReachable         // a segment that begins before a snapshot and ends after it is not needed by it
	PinForgotten                // a removed snapshot goes while somebody reads it
	RelocationBlind             // a relocation does not look for what was written meanwhile
	SyncCoversLater             // a writer takes a sync to cover what was stored while it was under way
	LogFreedBeforeSync          // units leave the append log before their data file is synced
	StraddlerNotReplayed        // a sealed segment of which a map root covers a part is not replayed
	FirstRotOnly                // of several wrong places in a reply only the first is decoded
	RefusedWhileReclaiming      // a write fails for lack of space while other volumes' garbage can be collected
	SnapshotsKeepGarbage        // segments that snapshots hold are never compacted
	FreedUnderAClone            // a compaction frees segments before the clones have caught up
	WrongExtent                 // the extent map names a neighbouring place; this and the next four must be caught by the product itself
	ShiftedReply                // a reply has the blocks and sums of the place before
	StaleReadBuffer             // a part of a reply's buffer holds another block
	StaleWriteBuffer            // a unit's buffer is reused between its encoding and its append
	MisdirectedWrite            // a block is also written over its neighbour
	CommitBeforeFlush           // a node commits extents that it has not flushed; this and all below are in file systems
	ReplyBeforeLog              // a name server answers a change before it is in the log
	RetryDoneTwice              // a name server forgets its replies
	OpenFileFreed               // garbage is discarded though a node has the file open
	SnapshotFileFreed           // garbage is discarded though a snapshot has it
	ReplacedServerAnswers       // a name server answers lookups without its lease
	LockGrantedTwice            // a name server stores a lock without looking at the other nodes'
	LostLockIgnored             // a program goes on changing files after its lock has ended with the session
	UnlockBeforeCommit          // a lock is released before what was written under it is committed
	TurnOnOldContent            // a node that gets its turn keeps the content that it had
	ReplayOverConflict          // a node replays its redo log over what another node has written meanwhile
	ChangeUnderLease            // a name server changes a name while another node may answer from its cache
	last
)

var names = [...]string{"none", "ack before fsync", "fence not persisted", "fence not on recovery reads", "never had it for a CRC error",
	"stale generation accepted", "incarnation ignored", "seq gap not cut", "placement moved before the new shard is durable",
	"delete before proof", "padding not zeroed", "lease by wall clock", "flush error dropped", "what was decided is not looked for",
	"map root before flush", "barrier answered before flush", "freed while reachable", "an open snapshot freed", "relocation over a newer write",
	"sync covers later appends", "log freed before the data file is synced", "half-covered segment not replayed", "only the first rot is decoded",
	"refused while space is reclaimed", "snapshots keep garbage", "freed under a clone",
	"wrong extent", "shifted reply", "stale read buffer", "stale write buffer", "misdirected write",
	"file committed before its flush", "name change answered before its log", "name change done twice", "open file freed", "file of a snapshot freed",
	"replaced name server answers", "lock granted twice", "lost lock ignored", "unlock before commit", "turn on old content",
	"replay over a conflict", "change under a lease"}

// String names it.
func (b Bug) String() string { return names[b] }

// InFileSystem reports whether only a seed with a file system can find it.
func (b Bug) InFileSystem() bool { return b >= CommitBeforeFlush }

// GivesWrongBlock reports whether the product's own checks must catch it, whatever the data.
func (b Bug) GivesWrongBlock() bool { return b >= WrongExtent && b <= MisdirectedWrite }

// All lists the bugs.
func All() (list []Bug) {
	for b := None + 1; b < last; b++ {
		list = append(list, b)
	}
	return list
}
