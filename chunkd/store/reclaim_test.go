package store

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/internal/cpuyield"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

// filledStore is a device of 128 MiB with equal shards, which are numbered from 1. Inference uses it for a second.
type filledStore struct {
	*Store
	t      *testing.T
	disk   vfs.FS
	shards layout.SegmentID
}

func withFilledStore(t *testing.T, shards layout.SegmentID, mibEach int, test func(*testing.T, *filledStore)) {
	synctest.Test(t, func(t *testing.T) {
		s, opts := &filledStore{t: t, disk: formatted(t, memfs.New(memfs.Options{Capacity: 128 << 20})), shards: shards}, testOptions
		opts.Yield = cpuyield.New()
		var err error
		s.Store, err = Open(s.disk, format.Superblock{}, opts)
		ok(t, err)
		defer func() { ok(t, s.Close()) }()
		for segment := layout.SegmentID(1); segment <= shards; segment++ {
			ok(t, s.createMiB(segment, mibEach))
			for i := range mibEach {
				ok(t, s.Append(unitOf(segment, 5, layout.Seq(i+1), layout.ShardOffset(i)<<20, 1<<20)))
			}
		}
		ok(t, s.syncAll())
		opts.Yield.Ask()
		test(t, s)
		ok(t, s.Check())
	})
}

func (s *filledStore) createMiB(segment layout.SegmentID, mib int) error {
	spec := testSpec(segment)
	spec.Length = layout.ShardOffset(mib) << 20
	return s.Create(spec)
}

func (s *filledStore) deleteAll() {
	for segment := range s.shards {
		ok(s.t, s.Delete(testRef(segment+1)))
	}
}

// wantMiB checks the total size of the data files.
func (s *filledStore) wantMiB(least, most int64) {
	s.t.Helper()
	synctest.Wait()
	names, err := s.disk.List(device.ShardDir)
	ok(s.t, err)
	var bytes int64
	for _, name := range names {
		info, err := s.disk.Stat(device.ShardDir + "/" + name)
		ok(s.t, err)
		bytes += info.Size()
	}
	if bytes < least<<20 || bytes > most<<20 {
		s.t.Errorf("the data files take %d MiB, want %d to %d", bytes>>20, least, most)
	}
}

func TestManyDeletedShardsAreFreedGraduallyBesideInference(t *testing.T) {
	withFilledStore(t, 20, 2, func(t *testing.T, s *filledStore) {
		s.deleteAll()
		s.wantMiB(39, 39)
		ok(t, s.Check())
		time.Sleep(80 * time.Millisecond)
		s.wantMiB(15, 25)
		time.Sleep(200 * time.Millisecond)
		s.wantMiB(0, 0)
	})
}

func TestDeletedShardsAreFreedAtOnceWhenInferenceEnds(t *testing.T) {
	withFilledStore(t, 4, 4, func(t *testing.T, s *filledStore) {
		time.Sleep(time.Second - time.Millisecond)
		s.deleteAll()
		s.wantMiB(15, 16)
		time.Sleep(10 * time.Millisecond)
		s.wantMiB(0, 0)
	})
}

func TestTheSpaceOfDeletedShardsCanBeUsedBeforeItIsFreed(t *testing.T) {
	withFilledStore(t, 4, 4, func(t *testing.T, s *filledStore) {
		before := s.Usage()
		s.deleteAll()
		s.wantMiB(15, 16)
		after := s.Usage()
		if gain := after.Free - before.Free; gain < 15<<20 || gain > 16<<20 || after.Other > before.Other+1<<20 {
			t.Errorf("deleting 16 MiB changed %+v to %+v", before, after)
		}
		ok(t, s.createMiB(5, int(after.Free>>20)))
		is(t, s.createMiB(6, 4), errs.NoSpace)
	})
}

func TestANearlyFullDeviceFreesAShardAtOnce(t *testing.T) {
	withFilledStore(t, 1, 4, func(t *testing.T, s *filledStore) {
		ok(t, s.createMiB(2, int(s.Usage().Free>>20)))
		s.deleteAll()
		s.wantMiB(0, 0)
	})
}

func TestARestartRemovesTheFilesThatWaitedToBeFreed(t *testing.T) {
	withFilledStore(t, 2, 4, func(t *testing.T, s *filledStore) {
		s.deleteAll()
		ok(t, s.Close())
		s.wantMiB(7, 8)
		s.Store = opened(t, s.disk)
		s.wantMiB(0, 0)
	})
}

func TestADeletedFileIsNotShortenedUnderAReader(t *testing.T) {
	withFilledStore(t, 1, 4, func(t *testing.T, s *filledStore) {
		file, err := s.files.Acquire(datafile.Name{Key: testRef(1).ShardKey, Generation: 1})
		ok(t, err)
		defer s.files.Release(file)
		s.deleteAll()
		time.Sleep(time.Second)
		if size, err := file.Size(); size != 4<<20 {
			t.Errorf("the reader has %d bytes left: %v", size, err)
		}
	})
}

func TestAShardThatIsCreatedAgainAfterADiscardKeepsItsFile(t *testing.T) {
	withFilledStore(t, 1, 4, func(t *testing.T, s *filledStore) {
		ok(t, s.Discard(testRef(1)))
		ok(t, s.createMiB(1, 1))
		ok(t, s.Append(unitOf(1, 5, 1, 0, 1<<20)))
		time.Sleep(time.Second)
		s.wantMiB(1, 1)
	})
}
