package qoscmd

import (
	"strings"
	"testing"

	"strake/client"
	"strake/ctl/internal/activity"
)

func TestSLOAndExplainSayWhoIsSlowedForWhom(t *testing.T) {
	const want = "training is slowed for inference, from 2 GiB/s to 300 MiB/s on 6 servers"
	list := []client.Enforcement{{Class: "inference", State: "slowing", Slowed: []client.Slowdown{{Class: "training", Rate: 300 << 20, Before: 2 << 30, Servers: 6}}}}
	var out strings.Builder
	sloTable(&out, activity.Enforced([]activity.Attainment{{Class: "inference", P99Ns: 2e6}}, list))
	for _, class := range []string{"inference", "training", "checkpoint"} {
		e := Explanation{Class: activity.ClassRate{Class: class}}
		e.enforcements(list)
		e.text(&out)
	}
	if strings.Count(out.String(), want) != 3 {
		t.Errorf("want %q from slo and for the two classes concerned:\n%s", want, &out)
	}
}
