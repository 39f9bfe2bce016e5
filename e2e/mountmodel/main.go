package main

import (
	"flag"
	"fmt"
	"os"
	"slices"

	"strake/files/coherence"
)

func main() {
	first := flag.Uint64("first", 1, "the first seed")
	seeds := flag.Uint64("seeds", 100, "how many histories of each scene to check")
	only := flag.String("scene", "", "the only scene to play")
	off := flag.String("off", "", "a rule to disable")
	most := flag.Int("violations", 1, "after how many violations a scene ends")
	trace := flag.Bool("trace", false, "print each step")
	flag.Parse()
	chosen, without, err := choose(*only, *off)
	if err != nil {
		fmt.Fprintln(os.Stderr, "mountmodel:", err)
		os.Exit(2)
	}
	code := 0
	for _, s := range chosen {
		h := history{scene: s, seed: *first, without: without}
		if *trace {
			h.log = os.Stdout
		}
		var violations, calls, failed int
		for ; h.seed < *first+*seeds && violations < *most; h.seed++ {
			o := h.run()
			calls, failed = calls+o.calls, failed+o.failed
			if o.violation != "" {
				fmt.Printf("-scene %s -first %d violates %s\n", s.name, h.seed, o.violation)
				violations++
				code = 1
			}
		}
		fmt.Printf("%s: %d violations in %d histories; %d of %d calls failed\n", s.name, violations, h.seed-*first, failed, calls)
	}
	os.Exit(code)
}

// choose returns the scenes and the rule with the given names. Empty names choose all scenes, and no
// rule.
func choose(only, off string) ([]scene, coherence.Rule, error) {
	chosen := slices.DeleteFunc(scenes(), func(s scene) bool { return only != "" && s.name != only })
	if len(chosen) == 0 {
		return nil, "", fmt.Errorf("there is no scene %q", only)
	}
	rule := coherence.Rule(off)
	if off != "" && !slices.Contains(coherence.Rules(), rule) {
		return nil, "", fmt.Errorf("there is no rule %q; the rules are %v", off, coherence.Rules())
	}
	return chosen, rule, nil
}
