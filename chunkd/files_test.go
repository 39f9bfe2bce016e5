package chunkd

import (
	"log/slog"
	"math"
	"strings"
	"testing"
)

func TestASettingCannotPromiseMoreDescriptorsThanTheProcessHas(t *testing.T) {
	var log strings.Builder
	budget := func(setting int) fileBudget {
		c := Config{OpenFiles: setting, Devices: []string{"a"}, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		if err := c.budgetFiles(); err != nil {
			t.Fatal(err)
		}
		return c.files
	}
	if got, want := budget(math.MaxInt), budget(0); got != want || !strings.Contains(log.String(), "ulimit -n") {
		t.Errorf("the budget is %+v, want %+v and a warning; the log has %q", got, want, log.String())
	}
}
