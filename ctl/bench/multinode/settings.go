package multinode

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
)

const (
	maxClients = 64
	maxRepeat  = 100
	maxDepth   = 256
	maxSeconds = 86400
	minSize    = 16 * cases.MiB
)

// Settings say what to measure. All nodes must have the same settings.
type Settings struct {
	Version string  `json:"version"`
	Cases   string  `json:"case"` // names and patterns, separated by commas, or all
	Seconds float64 `json:"seconds"`
	Repeat  int     `json:"repeat"`
	Clients int     `json:"clients_per_node"`
	Depth   int     `json:"depth,omitempty"`   // 0 means each case's default
	Size    int64   `json:"working_set_bytes"` // per node
	Seed    uint64  `json:"seed"`
	K       int     `json:"k,omitempty"` // 0 means the cell's default
	M       int     `json:"m,omitempty"`
	Class   string  `json:"class,omitempty"`
}

// Check refuses settings that cannot be measured.
func (s Settings) Check() error {
	switch {
	case !(s.Seconds > 0 && s.Seconds <= maxSeconds):
		return errs.New(errs.InvalidArgument, "", "--seconds must be above 0 and at most %d", maxSeconds)
	case s.Repeat < 1 || s.Repeat > maxRepeat:
		return errs.New(errs.InvalidArgument, "", "--repeat must be 1 to %d", maxRepeat)
	case s.Clients < 1 || s.Clients > maxClients:
		return errs.New(errs.InvalidArgument, "", "--clients must be 1 to %d: it counts the processes of one node", maxClients)
	case s.Depth < 0 || s.Depth > maxDepth:
		return errs.New(errs.InvalidArgument, "", "--depth must be 1 to %d", maxDepth)
	case s.Size < minSize || s.Size%worker.BodyBytes != 0:
		return errs.New(errs.InvalidArgument, "", "--size must be a multiple of 4MiB, and at least 16MiB")
	}
	_, err := s.chosenCases()
	return err
}

// chosenCases returns the cases in the order in which they were named, each once.
func (s Settings) chosenCases() (chosen []cases.Case, _ error) {
	for pattern := range strings.SplitSeq(s.Cases, ",") {
		pattern = strings.TrimSpace(pattern)
		var others []string
		for _, c := range cases.Healthy() {
			c = c.WithDepth(s.Depth)
			if match, _ := path.Match(pattern, c.Name); !match && pattern != "all" {
				others = append(others, c.Name)
			} else if !slices.Contains(chosen, c) {
				chosen = append(chosen, c)
			}
		}
		if len(others) == len(cases.Healthy()) {
			return nil, errs.New(errs.InvalidArgument, "", "--case %q matches no case that runs on many nodes", pattern).
				WithHint("use all, %s", strings.Join(others, ", "))
		}
	}
	return chosen, nil
}

// words returns each setting as a user would name it.
func (s Settings) words() []string {
	return []string{"version " + s.Version, "--case " + s.Cases, fmt.Sprint("--seconds ", s.Seconds), fmt.Sprint("--repeat ", s.Repeat),
		fmt.Sprint("--clients ", s.Clients), optional("--depth", s.Depth), fmt.Sprintf("--size %dMiB", s.Size/cases.MiB),
		fmt.Sprint("--seed ", s.Seed), optional("--k", s.K), optional("--m", s.M), fmt.Sprintf("--class %q", s.Class)}
}

// optional describes a flag for which 0 means that it was left out.
func optional(flag string, value int) string {
	if value == 0 {
		return "no " + flag
	}
	return fmt.Sprint(flag, " ", value)
}

// nodeInfo is a node's first message.
type nodeInfo struct {
	Node     Node
	Settings Settings
}

// checkAgreement names the first setting in which a node differs from rank 0.
func checkAgreement(all []nodeInfo) error {
	want := all[0].Settings.words()
	for _, one := range all {
		for i, got := range one.Settings.words() {
			if got != want[i] {
				return errs.New(errs.InvalidArgument, "compare the nodes", "rank %d on %s has %s, and rank 0 has %s", one.Node.Rank, one.Node.Host, got, want[i]).
					WithHint("start the same release with the same flags on all nodes")
			}
		}
	}
	return nil
}
