package bench_test

import (
	"errors"
	"os"
	"testing"

	"strake/ctl/bench"
	"strake/e2e/testcell"
	"strake/internal/errs"
	"strake/internal/skiptest"
)

func TestARebuildIsMeasuredBesideAReader(t *testing.T) {
	o := bench.Options{Seconds: 0.2, Repeat: 1, Clients: 1, Size: 32 << 20, K: 2, M: 2, Chunkds: 4, Dir: t.TempDir(),
		Emulate: "read=200MiB,write=200MiB", Progress: func(bench.Event) {}}
	_, err := bench.Rebuild(t.Context(), o, false)
	if !errors.Is(err, errs.InvalidArgument) {
		t.Errorf("without a server to spare: %v", err)
	}
	skiptest.Long(t, "starts a cell of processes")
	if o.Binary, err = testcell.Build(t.Context(), t.TempDir()); err != nil {
		t.Fatal(err)
	}
	o.Chunkds++
	r, err := bench.Rebuild(t.Context(), o, false)
	if err != nil {
		t.Fatal(err)
	}
	if min(r.Bytes, r.OfBound, r.CPUPerGiB, r.Healthy, r.Degraded, r.During) <= 0 || r.OfBound > 1 {
		t.Errorf("%+v", r.RebuildFigures)
	}
	o.ShardLength = 4 << 20
	if r, err = bench.Rebuild(t.Context(), o, true); err != nil || min(r.Bytes, r.CPUPerGiB) <= 0 || r.During != 0 {
		t.Errorf("alone: %+v, %v", r, err)
	}
	if left, _ := os.ReadDir(o.Dir); len(left) != 0 {
		t.Errorf("%v is left behind", left)
	}
}
