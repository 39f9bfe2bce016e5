package testcell

import (
	"context"

	"strake/ctl/bench/localcell"
)

// T is the subset of *testing.T that New uses.
type T interface {
	Helper()
	Context() context.Context
	TempDir() string
	Cleanup(func())
	Failed() bool
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
	Logf(format string, args ...any)
}

// New starts a cell for a test and stops it when the test ends. If the test failed, it prints the tail of every log.
func New(t T, opts localcell.Options) *localcell.Cluster {
	t.Helper()
	if opts.Dir == "" {
		opts.Dir = t.TempDir()
	}
	c, err := localcell.Start(t.Context(), opts)
	if err != nil {
		t.Fatalf("start a cell: %v", err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Errorf("the cell's processes: %v", err)
		}
		if t.Failed() {
			for _, p := range c.Processes() {
				t.Logf("--- %s\n%s", p.Name, p.Tail(40))
			}
		}
	})
	return c
}
