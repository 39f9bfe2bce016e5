package kv

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func same(t *testing.T, tree *Tree, model map[string]string, prefix, first string) {
	t.Helper()
	var got, want []Entry
	for k, v := range tree.From(prefix, first) {
		got = append(got, Entry{Key: k, Value: v})
	}
	for _, k := range slices.Sorted(maps.Keys(model)) {
		if strings.HasPrefix(k, prefix) && k >= first {
			want = append(want, Entry{Key: k, Value: model[k]})
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("prefix %q from %q: %d entries, want %d", prefix, first, len(got), len(want))
	}
}

func TestATreeAndItsCopiesActLikeMaps(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	tree, model := &Tree{}, map[string]string{}
	old, oldModel := tree.Copy(), maps.Clone(model)
	for i := range 60000 {
		e := Entry{Key: fmt.Sprint(r.IntN(3000)), Value: strings.Repeat("v", r.IntN(1<<r.IntN(13))), Deleted: r.IntN(10) < i/10000%2*9+1}
		was, had := model[e.Key]
		if v, ok := tree.Get(e.Key); v != was || ok != had {
			t.Fatalf("step %d: %q is wrong", i, e.Key)
		}
		if undo := tree.Apply(e); undo != (Entry{e.Key, was, !had}) {
			t.Fatalf("step %d: the undo of %q is wrong", i, e.Key)
		}
		if model[e.Key] = e.Value; e.Deleted {
			delete(model, e.Key)
		}
		if i%1000 != 0 {
			continue
		}
		same(t, tree, model, e.Key[:1], e.Key)
		same(t, old, oldModel, "", "")
		old, oldModel = tree.Copy(), maps.Clone(model)
		all, rest, ok := strings.Join(slices.Collect(tree.Pages()), ""), "", true
		if tree = (&Tree{}); old.Bytes() != int64(len(all)) {
			t.Fatalf("it counts %d bytes, and has %d", old.Bytes(), len(all))
		}
		for piece := range slices.Chunk([]byte(all), 7001) {
			if rest, ok = tree.Load(rest + string(piece)); !ok {
				t.Fatal("its own pages are refused")
			}
		}
		same(t, tree, model, "", "")
	}
}

func FuzzLoad(f *testing.F) {
	f.Add(string(Entry{Key: "b"}.Append(Entry{Key: "a", Value: "1"}.Append(nil))))
	f.Fuzz(func(t *testing.T, s string) {
		var tree Tree
		tree.Load(s)
		for k, v := range tree.From("", "") {
			if got, ok := tree.Get(k); !ok || got != v {
				t.Fatalf("%q is listed, but not found", k)
			}
		}
	})
}
