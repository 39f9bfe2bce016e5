package ctl

import (
	"strings"
	"testing"

	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpc"
)

func TestAnObjectiveStaysEnforcedUntilThatIsEnded(t *testing.T) {
	t.Parallel()
	cell := devTest(t, 1)
	want := func(line string, enforced bool) {
		t.Helper()
		if out := runOK(t, line+" --cell "+cell); strings.Contains(out, ", enforced") != enforced {
			t.Errorf("%s: want enforced to be %v:\n%s", line, enforced, out)
		}
	}
	want("slo", true) // in a new cell
	want("slo --tenant default", true)
	suggested := func() bool {
		out, _, _ := run(strings.Fields("doctor --cell " + cell + configFlag(t, ""))...)
		return strings.Contains(out, "--enforce")
	}
	before := suggested()
	if want("class set inference --slo 0", false); before || !suggested() {
		t.Error("the doctor must suggest an enforced objective if and only if there is none")
	}
	refusedAll(t, cell, []refusal{{"class set inference --enforce", "invalid-argument", "no latency objective"}})
	want("class set inference --slo 2ms --slo-size 64KiB --enforce", true)
	want("class set inference --weight 500", true)

	meta, err := rpc.NewMeta(cell, network.Policy{})
	must(t, err)
	defer meta.Close()
	released := pb.NewMetaClient(meta.Leader())
	list, err := released.ListClasses(t.Context(), &pb.ListClassesRequest{})
	must(t, err)
	list.Classes[0].Enforce = false // a released client drops the field
	_, err = released.SetClass(t.Context(), &pb.SetClassRequest{Command: 1, Class: list.Classes[0]})
	must(t, err)
	want("slo", true)

	want("class set inference --enforce=false", false)
	want("class set inference --enforce", true)
	want("class set inference --slo 0", false)
	want("class set inference --slo 2ms", false)
}

func TestAVolumesClassAndLimitsOutlastARollback(t *testing.T) {
	t.Parallel()
	cell := devTest(t, 2)
	var out string
	for _, line := range []string{"volume create v --size 1MiB", "snapshot create v@s", "volume set v --class inference --limit 2MiB",
		"volume set v --limit-iops 50", "snapshot rollback v@s --yes", "volume show v"} {
		out = runOK(t, line+" --cell "+cell)
	}
	if !strings.Contains(out, "inference") || !strings.Contains(out, "2 MiB/s and 50 ops/s") {
		t.Errorf("the settings are missing:\n%s", out)
	}
	for _, line := range []string{"explain volume v", "explain class inference --window 100ms"} {
		if out := runOK(t, line+" --cell "+cell); !strings.Contains(out, "2 MiB/s and 50 ops/s") {
			t.Errorf("%s does not name the limit:\n%s", line, out)
		}
	}
	refusedAll(t, cell, []refusal{
		{"volume set v --limit 100", "invalid-argument", "at least 256 KiB/s"},
		{"volume set v --limit-iops -1", "invalid-argument", "negative"},
		{"volume set v --class fast", "invalid-argument", "no class"},
		{"volume set w --limit 0", "not-found", "no volume"},
	})
}

func TestSLOShowsATenantItsOwnClients(t *testing.T) {
	t.Parallel()
	cell := devTest(t, 1)
	runOK(t, "tenant create speech --cell "+cell)
	out := runOK(t, "slo --tenant speech --cell "+cell)
	if !strings.Contains(out, "the calls of tenant speech") || !strings.Contains(out, "no figure") || strings.Contains(out, "no requests") {
		t.Errorf("want only the row of the tenant's clients:\n%s", out)
	}
}
