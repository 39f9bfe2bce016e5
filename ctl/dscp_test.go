package ctl

import (
	"strings"
	"testing"
)

func TestAClassKeepsItsDSCPUntilItIsCleared(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell := devTest(t, 2)
		for _, step := range []struct{ args, want string }{
			{"class set inference --dscp af41", `"dscp":34`},
			{"class set inference --weight 7", `"dscp":34`},
			{"class show inference", `"dscp":34`},
			{"class set inference --dscp 0", `"dscp":0`},
			{"class add nightly --dscp 8", `"dscp":8`},
		} {
			out, bad, code := run(append([]string{"--cell", cell, "-o", "json"}, strings.Fields(step.args)...)...)
			if code != 0 || !strings.Contains(strings.ReplaceAll(out, " ", ""), step.want) {
				t.Errorf("%s: exit %d, stdout %q, stderr %q, want %s", step.args, code, out, bad, step.want)
			}
		}
	})
}
