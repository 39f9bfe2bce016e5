package extsort

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestSortIsStableWithAndWithoutRuns(t *testing.T) {
	for _, limit := range []int{1, 500, 1 << 20} {
		dir, rng := t.TempDir(), rand.New(rand.NewPCG(1, 1))
		s := New(dir, limit)
		defer s.Close()
		var want [][2]string
		for range 2 { // pairs can be added after a read
			for range 200 {
				pair := [2]string{strings.Repeat(fmt.Sprint(rng.IntN(9)), rng.IntN(3)), fmt.Sprint(len(want))}
				if err := s.Add(pair[0], []byte(pair[1])); err != nil {
					t.Fatal(err)
				}
				want = append(want, pair)
			}
			slices.SortStableFunc(want, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
			var got [][2]string
			err := s.Each(func(key, value []byte) error {
				got = append(got, [2]string{string(key), string(value)})
				return nil
			})
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("limit %d: got %v, %v\nwant %v", limit, got, err, want)
			}
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 || (len(s.runs) == 0) != (limit == 1<<20) {
			t.Errorf("limit %d: %d runs, and the files %v", limit, len(s.runs), left)
		}
	}
}
