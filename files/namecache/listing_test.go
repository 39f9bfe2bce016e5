package namecache

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"strake/files"
)

// The pages begin anywhere, as after read-ahead, and so overlap.
func TestPagesKnowExactlyTheNamesInTheirRanges(t *testing.T) {
	const span = 100
	text := func(i int) string { return fmt.Sprintf("%03d", i) }
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		exists := random.Perm(span)[:span/2]
		var l listing
		for range 20 {
			after, size := random.IntN(span), 1+random.IntN(10)
			p, end := &page{after: text(after)}, after
			for end < span && len(p.entries) < size {
				end++
				if slices.Contains(exists, end) {
					p.entries = append(p.entries, entry{name: text(end), inode: files.Inode(1 + end)})
				}
			}
			p.final = end == span
			l.add(p)
			for i := range span + 1 {
				want := files.Inode(0)
				if slices.Contains(exists, i) {
					want = files.Inode(1 + i)
				}
				if got, known := l.find(text(i)); known && got != want || !known && after < i && i <= end {
					t.Fatalf("seed %d: after a page for (%d, %d], %d is inode %d, known=%v; want %d", seed, after, end, i, got, known, want)
				}
			}
		}
	}
}
