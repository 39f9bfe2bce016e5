package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
)

func main() {
	var m model
	flag.IntVar(&m.k, "k", 2, "data shards")
	flag.IntVar(&m.m, "m", 1, "parity shards")
	flag.IntVar(&m.writers, "writers", 3, "writers, including the first")
	flag.IntVar(&m.restarts, "restarts", 2, "server restarts")
	kinds := flag.String("kinds", "F,N,D", "stripe sequences to check, comma-separated: F full, N narrow, D discard")
	off := flag.String("off", "", "rules to disable, comma-separated")
	walks := flag.Int("walks", 0, "random walks per sequence (default: search breadth-first)")
	seed := flag.Uint64("seed", 1, "seed of the random walks")
	maxStates := flag.Int("max", 4_000_000, "maximum number of states of a breadth-first search")
	flag.Parse()

	var err error
	m.rules, err = rulesWithout(*off)
	exitOnUsageError(err)
	for m.kinds = range strings.SplitSeq(*kinds, ",") {
		exitOnUsageError(m.validate())
		var r result
		if *walks > 0 {
			r = m.walk(*walks, *seed)
		} else {
			r = m.search(*maxStates)
		}
		fmt.Printf("%s: %s\n", m.kinds, describe(r, *walks > 0))
		if r.violation != nil {
			os.Exit(1)
		}
	}
}

func describe(r result, walked bool) string {
	switch {
	case r.violation != nil:
		text := r.violation.guarantee + " violated: " + r.violation.detail
		for i, action := range r.history {
			text += fmt.Sprintf("\n%4d. %s", i+1, action)
		}
		return text
	case walked:
		return fmt.Sprintf("no violation in %d walks", r.explored)
	case r.complete:
		return fmt.Sprintf("no violation in any of the %d reachable states", r.explored)
	}
	return fmt.Sprintf("no violation in the first %d states; the search is incomplete", r.explored)
}

func exitOnUsageError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "model:", err)
		os.Exit(2)
	}
}
