package cli

import (
	"strings"
	"testing"

	"strake/internal/errs"
)

func TestACallThatAnOlderServerLacksAdvisesAnUpgrade(t *testing.T) {
	var stderr strings.Builder
	var a App
	a.Err = &stderr
	a.PrintError(errs.New(errs.Version, "", "unknown method MayStop for service strake.ops.v1.Operations"), false)
	if !strings.Contains(stderr.String(), "try: the servers run an older release") {
		t.Errorf("got %s", &stderr)
	}
}
