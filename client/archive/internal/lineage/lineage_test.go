package lineage

import (
	"fmt"
	"testing"
	"time"

	"strake/client/archive/internal/format"
)

func TestFollow(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	archived := func(cell, name string, volume, oldest uint64, taken, created int64) Archive {
		return Archive{Name: name, Origin: format.Origin{Cell: cell, Volume: volume, Oldest: oldest}, TakenAt: at(taken), CreatedAt: at(created)}
	}
	listed := func(second int64, entries ...Entry) map[string]List {
		return map[string]List{"c": {At: at(second), Volumes: entries}}
	}
	for name, c := range map[string]struct {
		archives []Archive
		lists    map[string]List
		want     string // name, removed, superseded
	}{
		"rollbacks link IDs": {[]Archive{archived("c", "a", 1, 1, 1, 1), archived("c", "a", 5, 1, 2, 2), archived("c", "b", 9, 5, 3, 3)}, nil,
			"[{b false false} {b false false} {b false false}]"},
		"the volume that was archived last holds a name": {[]Archive{archived("c", "a", 1, 1, 5, 5), archived("c", "a", 2, 2, 4, 6)}, nil,
			"[{a false true} {a false false}]"},
		"a list knows a rename back": {[]Archive{archived("c", "a", 1, 1, 1, 1), archived("c", "b", 1, 1, 1, 2)}, listed(3, Entry{IDs: []uint64{1}, Name: "a"}),
			"[{a false false} {a false false}]"},
		"a later archive knows better": {[]Archive{archived("c", "a", 1, 1, 1, 1), archived("c", "b", 2, 2, 4, 4)}, listed(3),
			"[{a true false} {b false false}]"},
		"the newest cell holds a name, also with a removed volume": {[]Archive{archived("lost", "a", 1, 1, 1, 1), archived("c", "a", 1, 1, 2, 2)}, listed(3),
			"[{a false true} {a true false}]"},
		"manifests without an origin go by their names": {[]Archive{archived("", "a", 0, 0, 1, 1), archived("", "b", 0, 0, 2, 2)}, nil,
			"[{a false false} {b false false}]"},
	} {
		if got := fmt.Sprint(Follow(c.archives, c.lists)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func FuzzDecodeList(f *testing.F) {
	f.Add(List{At: time.Unix(1, 0), Volumes: []Entry{{IDs: []uint64{1, 2}, Name: "a", Former: []string{"b"}}}}.Encode())
	f.Fuzz(func(t *testing.T, p []byte) {
		l, err := DecodeList(p)
		if err != nil {
			return
		}
		if fates := Follow([]Archive{{Name: "a", Origin: format.Origin{Cell: "c", Volume: 1}}}, map[string]List{"c": l}); fates[0].Name == "" || fates[0].Superseded {
			t.Errorf("got %+v", fates)
		}
	})
}
