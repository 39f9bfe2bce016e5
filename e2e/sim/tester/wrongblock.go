//go:build planted

package main

import (
	"fmt"
	"strings"

	"strake/e2e/sim"
	"strake/internal/plantedbug"
)

// wrongBlockSeeds is the number of seeds that run with each bug that gives a wrong block.
const wrongBlockSeeds = 60

// productCatches reports whether the product's own checks catch a planted bug, with ordinary and with
// self-summed data. No wrong block may reach the read checker in any seed.
func productCatches(bug plantedbug.Bug, first uint64) (caught bool, text string) {
	bench := sim.NewBench()
	defer bench.Close()
	catches := map[sim.Data][]uint64{}
	for seed := first; seed < first+wrongBlockSeeds; seed++ {
		data := sim.DataOf(seed)
		if data == sim.Unhashed {
			continue
		}
		switch failure := fmt.Sprint(bench.Run(sim.Options{Seed: seed}).Err); {
		case strings.Contains(failure, sim.UnexplainedMismatch):
			catches[data] = append(catches[data], seed)
		case strings.Contains(failure, "torn or foreign"), strings.Contains(failure, "got version"):
			return false, fmt.Sprintf("a wrong block reached a reader in seed %d: %.160s", seed, failure)
		}
	}
	text = fmt.Sprintf("the product caught it in %d seeds with ordinary data, and %d with self-summed data", len(catches[sim.Ordinary]), len(catches[sim.SelfSummed]))
	for _, seeds := range catches {
		if err := unplanted(sim.Options{Seed: seeds[0]}); err != nil {
			return false, fmt.Sprintf("not judged: seed %d fails without %v too: %.160s", seeds[0], bug, err)
		}
	}
	return len(catches) == 2, text
}
