package sim

import "testing"

// found are seeds that failed once, and what they found. A change of the simulator
// gives a seed another history; so each bug has a test of its own where it was.
var found = []struct {
	seed uint64
	what string
}{
	{3, "a recovery took the last cut for the log's start, though a newer root covered more: it found seqs missing"},
	{39, "a create that was held up came after its segment's deletion, and its shard stayed for ever"},
	{103, "a repeated seal of a segment that was deleted meanwhile ended its writer"},
	{2053, "a writer that was deposed while it recovered loaded its successor's stripes into its map"},
	{510074, "a reader that had seen stripes which were not flushed yet failed, once their writer had moved them and their segment was sealed without them"},
	{119, "a device that was given up while its server was only cut off stayed dead for ever"},
	{138, "a recovery's seal named stripes that too few shards had: with one more lost nobody could list them"},
	{170, "the same of copies that the writer had left behind when it moved on"},
	{101508, "the checker held a reader's read by a fresh map against what its old one showed"},
	{400068, "stripes that a snapshot holds were copied by a recovery to a segment younger than it, where its readers did not look"},
	{40539, "a call for segments could not make a shard while an earlier call of the same command, for which the writer had not waited, opened the segment: the writer ended"},
	{1008899, "segments too short for a relocation of the cleaner, because k had narrowed, were asked for one after another, without end"},
	{1015153, "the stand-in for the client's shell forgot the bytes of a failed write that was cut in part"},
	{1008712, "a reader that took long to open a volume, while it was taken over, showed a stripe that had been cut off"},
	{1019254, "the checker took the volume that had a name before a rollback for the one that was opened by it"},
	{1033535, "a stripe moved to a segment older than the one it left, and a recovery kept the copy that was left alone"},
	{1039216, "the checker took a cell for settled while a purged volume still had segments that nothing needed"},
	{1040069, "the checker wanted a removed snapshot to outlive the session of its only reader"},
	{2001344, "a tail's copy that was given up half-way stayed unsealed, and a later recovery took it for the copy that counts: sealed, it could not be finalized"},
	{1039682, "a stripe without a live block moved while the map was frozen: no root listed its new segment, which stayed for ever"},
	{1021522, "a tail's copy that was given up was sealed only when a root covered it: no map knew it, and it stayed for ever"},
	{3001165, "the checker took a read that met more than m failed disks for damage without a cause"},
	{8016812, "the same of a snapshot's read"},
	{8046091, "the same of a snapshot's read, at 2+1"},
	{8010614, "the checker wanted a purged volume gone while a dead reader's session, which a slow clock kept alive, pinned its snapshot"},
	{8045324, "the same of a retired map segment"},
	{511, "a rebuild tried for ever to put a shard beside its own older generation"},
	{224, "the checker took the reported holes of a shard, rebuilt while more than m disks failed, for damage without a cause"},
	{600, "a rebuild with holes deleted the older generation, whose disk failed only for a while and had the missing blocks"},
	{798, "the simulated leader offered a rebuild no older generation to fill its holes from"},
	{100441, "a recovery copied a flushed stripe under a header that chunk servers refuse, so the volume could not be opened"},
	{100963, "garbage collection waited for ever after a segment for relocations was refused; the reserve gave none, as it ignored the cell's shard length"},
	{101189, "the checker read a healed cell before a rebuild had filled a shard's holes from its older generation"},
	{101537, "the same, while the rebuild waited for a timeout"},
	{103651, "the checker confused a shard that was rebuilt with holes and a complete one of the same generation on another device"},
	{300895, "the checker heard of a flush before it heard that an earlier write was refused for lack of space"},
	{12012454, "an origin rewrote its snapshots' maps for no gain, and its clones caught up with it, without end"},
	{12016730, "the same"},
	{12018107, "the same"},
	{12015040, "the checker counted as garbage what a snapshot had held until the cleaning was over"},
	{13000171, "a reader came and went between two plans, and the clone that it had kept from catching up stayed behind"},
	{13005424, "a clone could not read its origin while servers were down, and never tried to catch up again"},
	{13008962, "a cleaning left a clone behind without an error, and nothing started another"},
	{14013466, "a rebuild deleted an intact shard to make it again on the same disk, which was failing for a while"},
	{14013751, "an origin took the padding of its copies for garbage, and its clones caught up with it, without end"},
	{15002512, "compactions that freed nothing were repeated, and their open segments took the room of a write"},
	{15007842, "a drain moved a shard to the device that had corrupted another of its segment, and that device died before the repair"},
	{15015602, "a shard that was moving when its volume returned to its first tier stayed in the other for ten minutes"},
	{1000107290, "so did a segment that was placed just before its volume changed its tier, and recorded just after"},
	{15018059, "so did one that was rebuilt in the other tier while its own had no place"},
	{330, "a flatten that fitted failed at once, on a report of the room that was about to rise"},
	{54006062, "after one compaction had found no room, all later ones took a single segment, and each wrote new maps"},
	{54010240, "the checker expected a flatten to succeed for which the cell had no room"},
	{57016394, "the checker counted the room of a lost server as free, and so expected a flatten to fit"},
	{59000522, "the checker added up the free space of uneven servers, and so expected a flatten to fit"},
	{59014040, "a compaction freed a map segment whose seal the writer had not seen confirmed: its next root listed it, and the writer ended"},
	{2000000265, "a segment that avoided a rack which had just returned kept two shards in another for ten minutes"},
	{2000001133, "the same"},
	{2027010502340, "a repair kept the zeros of a place that was never written, because the right parity had their CRC"},
}

func TestAPinThatOutlivesItsHandleIsReleased(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	if r := bench.Run(Options{Seed: 59, Files: true}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestAMapThatWasBuiltFromHeadersFollowsGarbageCollection(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	if r := bench.Run(Options{Seed: 82, Files: true}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestACacheDoesNotOpenAnIncompleteFileThatEndedWithItsSession(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	if r := bench.Run(Options{Seed: 733000399, Files: true}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestAJobReadsItsOutputAfterAnotherWriterHasMovedIt(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	if r := bench.Run(Options{Seed: 733001604, Files: true}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestAnOpenDoesNotReturnToTheVersionUnderLostChanges(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	if r := bench.Run(Options{Seed: 840001144, Files: true}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestAJobWaitsForADriveThatHasStoppedReading(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	if r := bench.Run(Options{Seed: 840001608, Files: true}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestANodeDoesNotUseCachedNamesAfterASuspension(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	if r := bench.Run(Options{Seed: 2027010600163, Files: true}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestAReadWaitsForAServerThatHasTheOnlyCopyOfAHeader(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	if r := bench.Run(Options{Seed: 2027010600239, Files: true}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestAJobSurvivesACommitThatArrivesAfterATakeover(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	if r := bench.Run(Options{Seed: 2027010601873, Files: true}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestAShardWithHolesDoesNotReplaceOneThatHasReturned(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	if r := bench.Run(Options{Seed: 2027010602435, Files: true}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestFoundSeedsPass(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	for _, f := range found {
		if r := bench.Run(Options{Seed: f.seed}); r.Err != nil {
			t.Errorf("%s\nit once found: %s", failure(f.seed, &r), f.what)
		}
	}
}
