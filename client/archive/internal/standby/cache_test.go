package standby

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/versions"
	"strake/internal/layout"
	"strake/proto/pb"
)

func FuzzDecodeCache(f *testing.F) {
	f.Add(encodeCache([]versions.Archive{{Root: "1", Dir: "v", Stored: "a"}}))
	f.Fuzz(func(t *testing.T, p []byte) {
		first := decodeCache(p)
		if again := decodeCache(encodeCache(slices.Collect(maps.Values(first)))); len(again) != len(first) {
			t.Errorf("%v has become %v", first, again)
		}
	})
}

func TestTheCacheHoldsAMonthOfStepsInATenthOfItsLimit(t *testing.T) {
	var list []versions.Archive
	random := rand.New(rand.NewPCG(1, 1))
	for i := range 30 * 24 * 12 {
		at := time.Unix(1800000000+300*int64(i), 0).UTC()
		name := layout.ScheduledSnapshot(at)
		list = append(list, versions.Archive{Root: fmt.Sprintf("%010d-%016x", i, random.Uint64()), Key: name, Dir: "v", Stored: name, Source: name,
			Kind: format.KindSnapshot, Origin: format.Origin{Cell: "c", Volume: 1, Snapshot: uint64(i)}, TakenAt: at, CreatedAt: at})
	}
	p := encodeCache(list)
	if got := decodeCache(p); len(p) > pb.MaxCacheBytes/10 || len(got) != len(list) || got[list[0].Root] != list[0] {
		t.Errorf("%d of %d summaries take %d bytes", len(got), len(list), len(p))
	}
}
