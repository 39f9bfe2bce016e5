package layout

import "testing"

func TestAPatternSkipsTheVolumesOfBenchmarks(t *testing.T) {
	all := Pattern{Tenant: "*", Volume: "*"}
	for name, want := range map[string]bool{"strake-bench.default.data-0-0": false, "strake-bench": true, "bench": true} {
		if got := all.Covers(VolumeName{Tenant: "default", Volume: name}); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
