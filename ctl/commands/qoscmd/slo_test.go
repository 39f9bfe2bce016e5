package qoscmd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/activity"
	"strake/proto/pb"
)

func TestSLOAndExplainSayWhoIsSlowedForWhom(t *testing.T) {
	const want = "training is slowed for inference, from 2 GiB/s to 300 MiB/s on 6 servers"
	list := []client.Enforcement{{Class: "inference", State: "slowing", Slowed: []client.Slowdown{{Class: "training", Rate: 300 << 20, Before: 2 << 30, Servers: 6}}}}
	var out strings.Builder
	objectives := activity.Enforced([]activity.Attainment{{Class: "inference", P99Ns: 2e6}}, list)
	sloTable(&out, objectives)
	for _, class := range []string{"inference", "training", "checkpoint"} {
		e := Explanation{Class: activity.ClassRate{Class: class}}
		e.enforcements(objectives)
		e.text(&out)
	}
	if strings.Count(out.String(), want) != 3 {
		t.Errorf("want %q from slo and for the two classes concerned:\n%s", want, &out)
	}
}

func TestSLOShowsTheClientsBesideTheServers(t *testing.T) {
	type reply = pb.GetClientLatencyReply
	reported := func(late5m, late1h uint64) *reply {
		return &reply{CountedNs: int64(time.Hour), Calls: []*pb.TenantCalls{
			{Class: 1, Tenant: "speech", FiveMinutes: &pb.Calls{Timely: 100 - late5m, Late: late5m}, Hour: &pb.Calls{Timely: 1000 - late1h, Late: late1h}},
			{Class: 2, Tenant: "vision", Hour: &pb.Calls{Late: 1000}},
		}}
	}
	timely := client.SLOFigures{Class: 1, Judged5m: 100, Judged1h: 1000}
	for _, c := range []struct {
		servers       client.SLOFigures
		clients       *reply
		verdict, text string
	}{
		{timely, reported(1, 10), "met", "99.000% 1.00 1000 clients met"},
		{timely, reported(0, 50), "met-at-servers-only", "only the servers meet the objective of inference: 5.0%"},
		{timely, reported(0, 11), "met-at-servers-only", "miss the objective of inference: speech"},
		{timely, reported(8, 8), "met", "8.0% of the applications' calls were late in the last 5 minutes"},
		{client.SLOFigures{Class: 1, Judged1h: 10, Late1h: 1}, reported(0, 0), "missed", "servers MISSED"},
		{client.SLOFigures{}, reported(0, 50), "missed", "clients MISSED"},
		{client.SLOFigures{}, &reply{CountedNs: int64(time.Minute)}, "no-requests", "cover only the last 1m0s"},
		{timely, &reply{}, "clients-unknown", "what applications see is unknown"},
		{timely, &reply{OldClients: 2}, "clients-unknown", "leave out 2 connected clients"},
	} {
		classes := []client.Class{{Name: "inference", Number: 1, SLO: time.Millisecond}}
		list := activity.Attainments(classes, []client.ServerFigures{{SLOs: []client.SLOFigures{c.servers}}}, c.clients)
		var out strings.Builder
		sloTable(&out, list)
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), c.text) {
			t.Errorf("want %q in:\n%s", c.text, &out)
		}
		var fields map[string]any
		encoded, _ := json.Marshal(list[0])
		if err := json.Unmarshal(encoded, &fields); err != nil || fields["verdict"] != c.verdict || fields["met"] != (c.servers.Late1h == 0) {
			t.Errorf("want the verdict %s, and met to be the servers': %s (%v)", c.verdict, encoded, err)
		}
	}
}

// wantInSLO checks what `strake slo` prints for one objective.
func wantInSLO(t *testing.T, a activity.Attainment, want string) {
	t.Helper()
	var out strings.Builder
	sloTable(&out, []activity.Attainment{a})
	if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("want %q in:\n%s", want, &out)
	}
}

func TestRoundingHidesNeitherALateRequestNorAMiss(t *testing.T) {
	classes := []client.Class{{Number: 1, SLO: time.Millisecond}}
	for late, want := range map[uint64]string{0: "100.000% 0.00", 1: "99.999% 0.01", 1e8: "99.000% 1.00", 1e8 + 1: "98.999% 1.01", 7e8: "93.000% 7.00", 1e10: " 0.000% 100.00"} {
		servers := []client.ServerFigures{{SLOs: []client.SLOFigures{{Class: 1, Judged1h: 1e10, Late1h: late}}}}
		wantInSLO(t, activity.Attainments(classes, servers, nil)[0], want)
	}
}

func TestAdviceForAnObjectiveOutOfReachNamesTheSideThatIsLate(t *testing.T) {
	timely, late := activity.Compliance{Judged5m: 100, Kept5m: 1}, activity.Compliance{Judged5m: 100, Kept5m: 0.5, Burn5m: 50}
	for _, c := range []struct {
		servers, clients activity.Compliance
		want             string
	}{
		{late, late, "the servers themselves answered 50.0% late"},
		{timely, late, "check its clients and their network"},
		{timely, timely, "check the servers' devices, the clients and their network"},
	} {
		wantInSLO(t, activity.Attainment{Compliance: c.servers, Clients: activity.ClientAttainment{Compliance: c.clients},
			Enforcement: &client.Enforcement{State: "out-of-reach", Late: 0.5}}, c.want)
	}
}

func TestASlowdownWithoutAHigherEarlierRateNamesOneRate(t *testing.T) {
	for _, before := range []int64{0, 21 << 20, 21<<20 + 1000} {
		e := &client.Enforcement{Class: "inference", Slowed: []client.Slowdown{{Class: "checkpoint", Rate: 21 << 20, Before: before, Servers: 2}}}
		wantInSLO(t, activity.Attainment{Enforcement: e}, "checkpoint is slowed for inference, to 21 MiB/s on 2 servers")
	}
}
