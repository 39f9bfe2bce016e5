package ctl

import (
	"log/slog"
	"strings"
	"testing"

	"strake/chunkd"
	"strake/client"
	"strake/internal/skiptest"
	"strake/meta"
)

func TestAdmissionCountsTheLinksWhoseSpeedIsKnown(t *testing.T) {
	skiptest.Long(t, "it calibrates devices on real time")
	t.Parallel()
	const speed = 100_000 // bytes a second; the devices are emulated, so that each counts as a disk of its own
	log := slog.New(slog.DiscardHandler)
	m, err := meta.Start(t.Context(), meta.Config{Policy: policy(), Listen: "127.0.0.1:0", Dir: t.TempDir(), Logger: log})
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	cell := m.Addr().String()
	start := func(host string, linkSpeed int64) {
		s, err := chunkd.Start(t.Context(), chunkd.Config{Policy: policy(), Cell: cell, Listen: "127.0.0.1:0", Control: "127.0.0.1:0", Domain: "z/r/" + host,
			Devices: []string{t.TempDir()}, Emulate: "read=60MiB,write=60MiB", Calibrate: true, Tuning: chunkd.Tuning{LinkSpeed: linkSpeed}, Logger: log})
		must(t, err)
		t.Cleanup(func() { must(t, s.Close()) })
	}
	start("a", speed)
	start("b", speed)
	start("unknown", 0) // It is the largest, so it does not count.
	var listed struct{ Capacity client.Capacity }
	for calibrated := 0; calibrated < 3; {
		asked(t, cell, &listed, "reserve", "ls")
		calibrated = 0
		for _, d := range listed.Capacity.Devices {
			if d.How == "calibrated" {
				calibrated++
			}
		}
	}
	refusedAll(t, cell, []refusal{{"reserve create large --bandwidth 190KB", "no-space", "link"}})
	const warning = "its speed is unknown for 1 device:"
	for command, wanted := range map[string][]string{"create small --bandwidth 170KB": {warning}, "ls": {warning, "behind a link of 0.8 Mbit/s"}} {
		out := runOK(t, "reserve "+command+" --cell "+cell)
		for _, want := range wanted {
			if !strings.Contains(out, want) {
				t.Errorf("reserve %s does not say %q:\n%s", command, want, out)
			}
		}
	}
}
