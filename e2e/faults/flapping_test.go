//go:build faults

package faults

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"strake/client"
)

// overwrites replace the data that fills a cell, so they depend on its garbage collection.
func overwrites(w *world) []call {
	v, err := w.program().Open(w.t.Context(), "ballast", client.OpenOptions{Write: true})
	w.must(err)
	s := newStream(1)
	w.checks = append(w.checks, func() { w.must(s.read(v, 0, v.Size())) })
	return []call{func(random *rand.Rand) error {
		at := random.Int64N(v.Size()/streamRequest) * streamRequest
		return errors.Join(s.write(v, at, streamRequest), v.Flush(w.t.Context()))
	}}
}

// Any failed call fails the scene. The server pauses 1,200 times.
func TestAnHourOfFlappingInAFullCellNeedsNeitherSpaceNorManySegments(t *testing.T) {
	callers := func(w *world) []call { return append(commits(3, 0)(w), overwrites(w)...) }
	mixed := load{name: "overwrites", callers: callers, every: 3700 * ms}
	scene{fullSix, mixed, flapping, bounds{length: time.Hour, segments: 300}}.check(t)
}
