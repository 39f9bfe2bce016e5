package format

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"strake/internal/errs"
)

const testID = "0000000001-0123456789abcdef"

func testManifest(t testing.TB) []byte {
	p, err := (&Manifest{ID: testID, Name: "v@s", Kind: KindTag, Images: []Image{{Size: ChunkBytes, Pages: []PageRef{{Ref: Ref{Upload: testID}}}}}}).Encode()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestManifestRefusesEveryFlippedBitOfItsBodyAndEveryCut(t *testing.T) {
	p := testManifest(t)
	for i := range p {
		if _, err := DecodeManifest(p[:i]); !errors.Is(err, errs.Corrupt) {
			t.Fatalf("cut at %d: %v", i, err)
		}
	}
	for i := bytes.Index(p, []byte(`{"id"`)) * 8; i < len(p)*8; i++ {
		flipped := bytes.Clone(p)
		flipped[i/8] ^= 1 << (i % 8)
		if _, err := DecodeManifest(flipped); !errors.Is(err, errs.Corrupt) {
			t.Fatalf("bit %d: %v", i, err)
		}
	}
}

func TestNewerManifestIsAVersionError(t *testing.T) {
	if _, err := DecodeManifest([]byte(`{"strake_archive":4,"sha256":7}`)); !errors.Is(err, errs.Version) {
		t.Fatal(err)
	}
}

// The fuzz targets add the hashes themselves, so that inputs get past them.

func FuzzManifest(f *testing.F) {
	p := testManifest(f)
	f.Add(p[bytes.Index(p, []byte(`{"id"`)) : len(p)-1])
	f.Fuzz(func(t *testing.T, body []byte) {
		_ = new(Hash).UnmarshalText(body)
		_, _ = DecodeManifest(body)
		m, err := DecodeManifest([]byte(`{"strake_archive":1,"sha256":"` + Hash(sha256.Sum256(body)).String() + `","manifest":` + string(body) + `}`))
		if err != nil {
			return
		}
		for _, image := range m.Images {
			for _, page := range image.Pages {
				if page.Offset >= image.Size || strings.Contains(page.Upload, "/") {
					t.Fatalf("accepted the page %+v", page)
				}
			}
		}
	})
}

func FuzzPage(f *testing.F) {
	f.Add((&Page{[]Leaf{{Chunks: []Chunk{{Layers: []Layer{{Ref: Ref{Upload: testID}, Entries: 1}}}}}}}).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		page, err := DecodePage(data, PageRef{Ref: Ref{SHA256: sha256.Sum256(data)}}, Image{Size: LeafBytes + ChunkBytes}, plainSum)
		if err != nil {
			return
		}
		last := int64(-1)
		for c := range page.Chunks() {
			if c.Offset <= last || c.Offset > LeafBytes || !reflect.DeepEqual(page.Leaf(c.Offset).Layers(c.Offset), c.Layers) {
				t.Fatalf("accepted a chunk at %d after %d", c.Offset, last)
			}
			last = c.Offset
		}
	})
}

func FuzzHeader(f *testing.F) {
	f.Add(EncodeHeader([]Entry{{Block: 1}, {2047, Hash{1}}}))
	f.Fuzz(func(t *testing.T, p []byte) {
		l := Layer{Ref: Ref{SHA256: sha256.Sum256(p)}, Entries: len(p) / entryBytes}
		_, _ = SalvageHeader(p, Layer{Entries: 1}, plainSum)
		entries, err := DecodeHeader(p, l, plainSum)
		if err != nil {
			return
		}
		new(Overlay).Add(l, entries)
		if !bytes.Equal(EncodeHeader(entries), p) {
			t.Fatal("the header does not round-trip")
		}
	})
}

// TestDeltasKeepTheContent follows a chunk through many versions, with changes of all sizes.
func TestDeltasKeepTheContent(t *testing.T) {
	for _, most := range []int{20, 200, 3000} {
		rnd := rand.New(rand.NewPCG(1, uint64(most)))
		var want [ChunkBlocks]Hash
		stored, overlay := map[Hash][]Entry{}, &Overlay{}
		for version := range 200 {
			for range rnd.IntN(most) {
				want[rnd.IntN(ChunkBlocks)] = Hash{byte(rnd.IntN(4))} // a quarter become holes
			}
			layers, entries := overlay.Delta(&want)
			if len(entries) > 0 {
				top := Layer{Ref: Ref{SHA256: sha256.Sum256(EncodeHeader(entries))}, Entries: len(entries)}
				stored[top.SHA256], layers = entries, append(layers, top)
			}
			overlay = &Overlay{}
			for _, l := range layers {
				overlay.Add(l, stored[l.SHA256])
			}
			for i, got := range overlay.Blocks {
				if got.Hash != want[i] || len(layers) > MaxLayers {
					t.Fatalf("up to %d changes, version %d: block %d is %v, want %v, in %d layers", most, version, i, got.Hash, want[i], len(layers))
				}
			}
		}
	}
}

func plainSum(p []byte) Hash { return sha256.Sum256(p) }
