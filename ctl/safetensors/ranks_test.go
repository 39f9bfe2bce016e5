package safetensors

import (
	"bytes"
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/devcell"
)

// Read-ahead would take memory for each rank.
func TestRanksAreReadWithoutReadAhead(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	servers, err := devcell.Start(t.Context(), devcell.Options{Dir: t.TempDir(), ReserveBytes: 4096, Chunkds: 2, Listen: "127.0.0.1:0"}, slog.New(slog.DiscardHandler), t.Logf)
	check(err)
	defer func() { check(servers.Stop()) }()
	cell, err := client.Dial(t.Context(), client.Config{Addresses: servers.Address})
	check(err)
	defer cell.Close()
	want := make([]byte, 2<<20)
	_, err = rand.NewChaCha8([32]byte{}).Read(want)
	check(err)
	_, err = cell.CreateVolume(t.Context(), "rank", client.VolumeOptions{Size: int64(len(want))})
	check(err)
	volume, err := cell.Open(t.Context(), "rank", client.OpenOptions{Write: true})
	check(err)
	_, err = volume.WriteAt(want, 0)
	check(errors.Join(err, volume.Close()))
	_, err = cell.CreateSnapshots(t.Context(), "rank@data")
	check(err)

	ranks := newRankVolumes(cell, []checkpoint.Rank{{Snapshot: "rank@data", Bytes: int64(len(want))}})
	defer ranks.close()
	got := make([]byte, len(want))
	for offset := 0; offset < len(got); {
		n := min(offset+1, 64<<10, len(got)-offset)
		check(ranks.read(t.Context(), 0, got[offset:offset+n], int64(offset)))
		offset += n
	}
	if ahead := ranks.open[0].volume.Stats().AheadBytes; ahead != 0 || !bytes.Equal(got, want) {
		t.Errorf("%d bytes were read ahead; the data is equal: %v", ahead, bytes.Equal(got, want))
	}
}
