package inprocess

import (
	"fmt"
	"testing"

	"strake/client"
)

// TestWhatASnapshotHoldsBackIsTold overwrites every second block of a volume under a
// snapshot: every segment has a live block, so none is retired, and yet the snapshot
// holds half of what is stored. What is told of that is what its removal then brings.
func TestWhatASnapshotHoldsBackIsTold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 24 * mib
		c := start(t, Options{Client: unattended})
		cell, v := volume(t, c, size, 4, 2)
		write(t, v, pattern(1, size), 0)
		freeze(t, cell, "v@a")
		for i := range int64(size / block / 2) {
			v.WriteAsync(pattern(uint64(i+2), block), 2*i*block)
		}
		flush(t, v)
		if _, err := v.Clean(t.Context()); err != nil {
			t.Fatal(err)
		}
		closed(t, v)
		s, err := cell.Snapshot(t.Context(), "v@a")
		if err != nil {
			t.Fatal(err)
		}
		before, err := cell.Volume(t.Context(), "v")
		if err != nil {
			t.Fatal(err)
		}
		told := s.FreesBytes + s.CleanableBytes
		if told < size/2 || before.SnapshotBytes != told {
			t.Errorf("removal frees %d and %d bytes; of the volume's %d stored bytes its snapshots hold %d", s.FreesBytes, s.CleanableBytes, before.StoredBytes, before.SnapshotBytes)
		}
		unfreeze(t, cell, "v@a")
		v = open(t, cell, "v", writing)
		if _, err := v.Clean(t.Context()); err != nil {
			t.Fatal(err)
		}
		closed(t, v)
		c.Eventually("as much comes back as was told, or nearly", func() error {
			now, err := cell.Volume(t.Context(), "v")
			if err == nil && (now.StoredBytes+told > before.StoredBytes+size/4 || now.SnapshotBytes > 0) {
				err = fmt.Errorf("%d MiB were stored, %d are, and %d were told", before.StoredBytes/mib, now.StoredBytes/mib, told/mib)
			}
			return err
		})
	})
}

// TestWhatAHiddenSnapshotHoldsIsTold removes a snapshot on which a clone stands.
func TestWhatAHiddenSnapshotHoldsIsTold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 8 * mib
		c := start(t, Options{Client: client.Config{Internal: client.InternalConfig{CloseHeaders: 1}}})
		cell, v := volume(t, c, size, 4, 2)
		write(t, v, pattern(1, size), 0)
		freeze(t, cell, "v@a")
		closed(t, v)
		if _, err := cell.CloneVolume(t.Context(), "v@a", "w"); err != nil {
			t.Fatal(err)
		}
		for i := range uint64(2) { // the second root retires what the first could not
			v = open(t, cell, "v", writing)
			write(t, v, pattern(2+i, size), 0)
			closed(t, v)
		}
		unfreeze(t, cell, "v@a")
		info, err := cell.Volume(t.Context(), "v")
		if err != nil || info.Snapshots != 0 || info.SnapshotBytes < size {
			t.Errorf("its %d snapshots hold %d bytes, %v", info.Snapshots, info.SnapshotBytes, err)
		}
	})
}

// TestWhatIsLiveAfterARollbackIsNotTheSnapshots: it lies in a former record's segments,
// and becomes theirs as it is overwritten.
func TestWhatIsLiveAfterARollbackIsNotTheSnapshots(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const part, stored = 4 * mib, 6 * mib // without parity, and with it
		c := start(t, Options{Chunkds: 3, Client: client.Config{Internal: client.InternalConfig{CloseHeaders: 1}}})
		cell, v := volume(t, c, 3*part, 2, 1)
		write(t, v, pattern(1, 3*part), 0)
		closed(t, v)
		for i := range uint64(2) { // the second stands on two records
			name := fmt.Sprint("v@s", i)
			freeze(t, cell, name)
			if _, _, err := cell.RollbackVolume(t.Context(), name, false); err != nil {
				t.Fatal(err)
			}
			snapshotsHold(t, cell, i*stored)
			v = open(t, cell, "v", writing)
			write(t, v, pattern(2+i, part), 0)
			closed(t, v)
			snapshotsHold(t, cell, (i+1)*stored)
		}
	})
}

// snapshotsHold wants the snapshots of v alone to need so many bytes, map pages aside.
func snapshotsHold(t *testing.T, cell *client.Cell, want uint64) {
	t.Helper()
	info, err := cell.Volume(t.Context(), "v")
	if err != nil || info.SnapshotBytes/mib != want/mib {
		t.Errorf("of %d stored bytes snapshots hold %d, want %d: %v", info.StoredBytes, info.SnapshotBytes, want, err)
	}
}
