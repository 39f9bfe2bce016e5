package space

import (
	"strings"
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/govern"
)

func TestOnlyOtherVolumesAreToldToEndAReservation(t *testing.T) {
	const unused = 1 << 30
	tier, g := &govern.Tier{Pool: govern.Pool{Reserved: unused}}, layout.Geometry{K: 2, M: 1}
	for v, want := range map[govern.Volume]bool{{Geometry: g}: true, {Geometry: g, Slack: 1, Unused: unused}: false} {
		hint := errs.HintOf(new(Governor).ErrLimit(nil, govern.LimitsOf(v, tier, nil).Refusing()))
		if strings.Contains(hint, "end a reservation") != want {
			t.Errorf("a volume that has reserved %d bytes gets the hint %q", v.Unused, hint)
		}
	}
}
