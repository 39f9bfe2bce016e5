package cellcmd

import (
	"strings"
	"testing"

	"strake/client"
)

func TestStatusDoesNotPromiseToSurviveAFurtherFailure(t *testing.T) {
	for _, s := range []client.CellStatus{{ServersDown: 1}, {SegmentsDegraded: 1}, {SegmentsAtRisk: 1}} {
		s.Overwrites = "overwrites continue"
		if text := resilienceText(s); !strings.HasPrefix(text, "once the cell has recovered") {
			t.Errorf("%+v: %s", s, text)
		}
	}
}
