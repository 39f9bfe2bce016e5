package topology

import (
	"math/bits"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"strake/internal/layout"
)

// treeOf returns a tree with one server for each path, and the list of all its places.
func treeOf(paths ...string) (t *Tree, all []int) {
	var places []Place
	for i, path := range paths {
		places, all = append(places, Place{Server: layout.ServerID(i + 1), Path: path}), append(all, i)
	}
	return New(places), all
}

func TestASegmentsToleranceInWords(t *testing.T) {
	for paths, want := range map[string]string{
		"z/r1/a z/r1/b z/r2/c z/r2/d z/r3/e z/r3/f": "any 1 rack, or any 2 servers",
		"z/r1/a z/r1/b z/r1/c z/r2/d z/r3/e z/r3/f": "any 2 servers",
		"z/r1/a z/r2/b z/r3/c z/r4/d z/r5/e z/r6/f": "any 2 racks",
		"x/r1/a x/r2/b y/r1/c y/r2/d z/r1/e z/r2/f": "any 1 zone, or any 2 racks",
		"x/r/a x/r/b y/r/c y/r/d z/r/e z/r/f":       "any 1 zone, or any 2 servers",
		"a b c d e f":                               "any 2 servers",
		"a a b b c c":                               "any 1 host, or any 2 servers",
	} {
		tree, all := treeOf(strings.Fields(paths)...)
		if got := tree.Describe(tree.Tolerance(all, 2)); got != want {
			t.Errorf("%s: %q, want %q", paths, got, want)
		}
		if got := tree.Describe(tree.Tolerance(all, 0)); got != "no server" {
			t.Errorf("%s without a spare shard: %q", paths, got)
		}
	}
}

func TestWidestAgreesWithTryingEverySet(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		paths, usable := make([]string, 4+random.IntN(7)), []bool{}
		for i := range paths {
			paths[i] = string([]byte{'a' + byte(random.IntN(3)), '/', 'a' + byte(random.IntN(2)), '/', 'a' + byte(random.IntN(4))})
			usable = append(usable, random.IntN(8) > 0)
		}
		tree, all := treeOf(paths...)
		g := layout.Geometry{K: uint8(1 + random.IntN(4)), M: uint8(1 + random.IntN(3))}
		want := Host
		for set := range uint(1) << len(all) {
			members := slices.DeleteFunc(slices.Clone(all), func(i int) bool { return set>>i&1 == 0 || !usable[i] })
			for l := Zone; l < want && bits.OnesCount(set) == g.Shards() && len(members) == g.Shards(); l++ {
				if tree.Groups(l) && tree.Most(l, members) <= int(g.M) {
					want = l
				}
			}
		}
		if got, ok := tree.Widest(g, usable); ok != (want < Host) || ok && got.Capped != want {
			t.Fatalf("%v on %v, usable %v: %+v, %v; want a cap on each %v", g, paths, usable, got, ok, want)
		}
	}
}

func TestOtherSpellingsOfAPathNameTheSameDomains(t *testing.T) {
	clean := New([]Place{{1, "z/r1/h1"}, {2, "z/r1/h1"}, {3, "z/r2/h3"}})
	for _, path := range []string{"z/R1/H1", "/z/r1/h1", "z/r1/h1/", " z / r1 / h1\r"} {
		if typed := New([]Place{{1, "z/r1/h1"}, {2, path}, {3, "z/r2/h3"}}); !reflect.DeepEqual(typed, clean) {
			t.Errorf("with %q, the domains are %v, want %v", path, typed.Domains, clean.Domains)
		}
	}
}
