package checkpoint

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/layout"
)

func sampleManifest() Manifest {
	return Manifest{Run: "run1", Step: 1000, ID: "ckpt.run1.s1000.0badcafe", CreatedAt: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
		MetadataBytes: 5, Ranks: []Rank{{Snapshot: "ckpt.run1.s1000.0badcafe.r0@data", Bytes: 8192}, {}}}
}

func frozenSample(t testing.TB) []byte {
	p, err := os.ReadFile("testdata/manifest-v1")
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestVersion1IsFrozen(t *testing.T) {
	sample, want := frozenSample(t), sampleManifest()
	got, at, err := decodeManifest(bytes.NewReader(sample))
	if err != nil || !reflect.DeepEqual(got, want) || string(sample[at:]) != "hello" {
		t.Fatalf("decoded %+v with metadata at %d, %v; want %+v", got, at, err, want)
	}
	if encoded, err := want.encode(); err != nil || !bytes.Equal(encoded, sample[:at]) {
		t.Fatalf("encoded %q, %v; want %q", encoded, err, sample[:at])
	}
}

func TestDamagedManifestsAreRefused(t *testing.T) {
	sample := bytes.TrimSuffix(frozenSample(t), []byte("hello"))
	for i := range sample {
		want := client.ErrCorrupt
		if _, _, err := decodeManifest(bytes.NewReader(sample[:i])); !errors.Is(err, want) {
			t.Errorf("truncated to %d bytes: got %v, want %v", i, err, want)
		}
		if i >= 8 && i < 12 {
			want = client.ErrVersion
		}
		flipped := bytes.Clone(sample)
		flipped[i] ^= 1
		if _, _, err := decodeManifest(bytes.NewReader(flipped)); !errors.Is(err, want) {
			t.Errorf("bit flipped in byte %d: got %v, want %v", i, err, want)
		}
	}
}

func FuzzDecodeManifest(f *testing.F) {
	f.Add(frozenSample(f))
	f.Fuzz(func(t *testing.T, p []byte) {
		m, _, err := decodeManifest(bytes.NewReader(p))
		if err != nil {
			return
		}
		encoded, err := m.encode()
		if err != nil {
			t.Fatal(err)
		}
		if again, _, err := decodeManifest(bytes.NewReader(encoded)); err != nil || !reflect.DeepEqual(again.Ranks, m.Ranks) {
			t.Fatalf("%+v came back as %+v, %v", m, again, err)
		}
	})
}

func TestDerivedNamesAreValidAndDistinct(t *testing.T) {
	long := strings.Repeat("a", 62)
	seen := map[string]string{}
	for _, name := range []string{"a", "a.s1.00000000", "a.s1.00000000.r1", "team/a", long[:23], long[:24], long + "b", long + "c", long + "t/" + long + "b"} {
		r, err := parseRun("test", "", name)
		if err != nil {
			t.Fatal(err)
		}
		id := r.newID(MaxStep)
		volume := rankVolume(id, MaxRanks-1)
		if _, err := layout.ParseVolumeName(volume + dataSuffix); err != nil {
			t.Errorf("run %s: %v", name, err)
		}
		want := volumeName{id: id, prefix: r.prefix(), step: MaxStep, isRank: true}
		if got, _ := parseVolume(volume); got != want {
			t.Errorf("%s parsed as %+v, want %+v", volume, got, want)
		}
		if other, ok := seen[r.prefix()]; ok {
			t.Errorf("runs %s and %s share the prefix %s", name, other, r.prefix())
		}
		seen[r.prefix()] = name
	}
}
