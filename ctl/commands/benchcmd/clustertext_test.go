package benchcmd

import (
	"testing"

	"strake/ctl/bench/multinode"
)

func TestANodeWithFewOfItsMachinesCoresGetsAWarning(t *testing.T) {
	type nodes = []multinode.Node
	half := multinode.Node{Host: "a", Cores: 32, MachineCores: 64}
	for name, test := range map[string]struct {
		nodes nodes
		warns bool
	}{
		"one core with two threads": {nodes{{Cores: 2, MachineCores: 128}}, true},
		"one core":                  {nodes{{Cores: 1}}, true},
		"a few reserved":            {nodes{{Cores: 120, MachineCores: 128}}, false},
		"two nodes on a host":       {nodes{half, half}, false},
		"an unknown machine":        {nodes{{Cores: 2}}, false},
	} {
		if got := coreWarnings(test.nodes); len(got) > 0 != test.warns {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
