//go:build planted

// Command tester tests the simulation's checkers. It plants one bug after another (see internal/plantedbug)
// and runs seeds until a checker fails. The checkers know nothing about the bugs. For each bug, it prints how
// many seeds it took to catch it, and which property did. The last line is `caught N of M`.
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"strake/e2e/sim"
	"strake/internal/plantedbug"
)

func main() {
	most := flag.Uint64("seeds", 1500, "give a bug up after so many seeds")
	first := flag.Uint64("first", 1, "the first seed")
	only := flag.String("bug", "", "plant only the bugs whose name has this in it")
	flag.Parse()
	debug.SetGCPercent(400)
	caught, all := 0, 0
	for _, bug := range plantedbug.All() {
		if !strings.Contains(bug.String(), *only) {
			continue
		}
		all++
		plantedbug.Plant(bug)
		began := time.Now()
		if bug.GivesWrongBlock() {
			ok, text := productCatches(bug, *first)
			if ok {
				caught++
			}
			fmt.Printf("%-48s %s (%.0f s)\n", bug, text, time.Since(began).Seconds())
			continue
		}
		h := findFailure(*first, *most, bug.InFileSystem())
		if h.failure != "" {
			if err := unplanted(sim.Options{Seed: h.seed, Files: bug.InFileSystem()}); err != nil {
				fmt.Printf("%-48s not judged: seed %d fails without it too: %.160s\n", bug, h.seed, err)
				continue
			}
			caught++
		}
		fmt.Printf("%-48s %s (%.0f s)\n", bug, h.text(*most), time.Since(began).Seconds())
	}
	fmt.Printf("caught %d of %d\n", caught, all)
	if caught < all {
		os.Exit(1)
	}
}

// unplanted runs a seed without a planted bug. A seed that fails anyway has not caught the bug.
func unplanted(o sim.Options) error {
	plantedbug.Plant(plantedbug.None)
	bench := sim.NewBench()
	defer bench.Close()
	return bench.Run(o).Err
}

// result is the first failure that findFailure found, and its seed.
type result struct {
	seeds   uint64 // number of seeds run until then
	seed    uint64
	failure string
}

func (r *result) text(most uint64) string {
	if r.failure == "" {
		return fmt.Sprintf("not caught in %d seeds", most)
	}
	return fmt.Sprintf("caught in %d seeds, by seed %d: %.160s", r.seeds, r.seed, r.failure)
}

// findFailure runs seeds on all cores until one fails.
func findFailure(first, most uint64, files bool) (r result) {
	var next, done atomic.Uint64
	var mu sync.Mutex
	var found atomic.Bool
	var wait sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wait.Go(func() {
			bench := sim.NewBench()
			defer bench.Close()
			for !found.Load() {
				n := next.Add(1) - 1
				if n >= most {
					return
				}
				got := bench.Run(sim.Options{Seed: first + n, Files: files})
				ran := done.Add(1)
				if got.Err == nil {
					continue
				}
				mu.Lock()
				if !found.Swap(true) {
					r = result{ran, first + n, got.Err.Error()}
				}
				mu.Unlock()
			}
		})
	}
	wait.Wait()
	return r
}
