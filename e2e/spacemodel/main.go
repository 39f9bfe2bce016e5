package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
)

func main() {
	first := flag.Uint64("first", 1, "the first seed")
	seeds := flag.Uint64("seeds", 100, "how many histories to check")
	off := flag.String("off", "", "rules to disable, comma-separated")
	flag.Parse()
	r, err := rulesWithout(*off)
	if err != nil {
		fmt.Fprintln(os.Stderr, "spacemodel:", err)
		os.Exit(2)
	}
	for seed := *first; seed < *first+*seeds; seed++ {
		if v := check(scenarioOf(seed), r); v != nil {
			fmt.Printf("seed %d: %v\n", seed, shrink(scenarioOf(seed), r, v))
			os.Exit(1)
		}
	}
	fmt.Printf("no violation in %d histories\n", *seeds)
}

// violation is a guarantee that a history has broken.
type violation struct {
	guarantee, detail string
	history           []string
}

func (v *violation) String() string {
	return v.guarantee + " violated: " + v.detail + "\n" + strings.Join(v.history, "\n")
}

// shrink removes events for as long as the same guarantee is still violated.
func shrink(s scenario, r rules, v *violation) *violation {
	for i := len(s.events) - 1; i >= 0; i-- {
		fewer := s
		fewer.events = slices.Delete(slices.Clone(s.events), i, i+1)
		if again := check(fewer, r); again != nil && again.guarantee == v.guarantee {
			s, v = fewer, again
		}
	}
	return v
}
