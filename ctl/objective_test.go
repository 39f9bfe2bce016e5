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
