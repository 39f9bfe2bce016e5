package bench

import (
	"testing"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/e2e/testcell"
	"strake/internal/skiptest"
)

func TestColdCasesReadTheDiskBesideItsCeiling(t *testing.T) {
	dir := t.TempDir()
	skiptest.Long(t, "starts a cell of processes")
	if InMemory(dir) {
		skiptest.Unsupported(t, skiptest.Disk, "%s is in memory", dir)
	}
	binary, err := testcell.Build(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const name, size = "randread-4k-qd32", 16 * cases.MiB
	r, err := Run(t.Context(), Options{Binary: binary, Cases: "aged-*" + name + ",large-" + name, Cache: Cold, Seconds: 0.02, Least: 256,
		Repeat: 1, Clients: 1, Size: size, Chunkds: 6, Dir: dir, Progress: func(Event) {}})
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]report.Outcome{}
	for _, c := range r.Cases {
		got[c.Name] = c
	}
	for prefix, workingSet := range map[string]int64{"": size, "aged-": size, "aged-idle-": size, "large-": 10 * size} {
		c := got[prefix+name]
		if c.FromDisk < minFromDisk || c.RatioToDisk <= 0 || c.WorkingSet != workingSet || (c.RateToBase > 0 && c.CPUToBase > 0) != (prefix != "") {
			t.Errorf("%s%s: %+v", prefix, name, c)
		}
	}
	if c := got["ceiling-disk-"+name]; c.Ops < 1 || c.QueueDepth != 32 || r.Cell.PageCache != Cold {
		t.Errorf("cache %q, and the disk's ceiling %+v", r.Cell.PageCache, c)
	}
}

func TestCachedReadsFailAColdCase(t *testing.T) {
	b, read := &bench{Options: Options{Cache: Cold}}, cases.Case{Name: "seqread-4m"}
	if b.verifyCold(read, report.Figures{FromDisk: 0.5}) == nil {
		t.Error("a case that read half of its bytes from a cache passed as cold")
	}
	if err := b.verifyCold(read, report.Figures{FromDisk: 1}); err != nil {
		t.Error(err)
	}
}
