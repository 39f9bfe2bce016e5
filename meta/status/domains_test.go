package status

import (
	"fmt"
	"testing"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/placement/topology"
	"strake/meta/replica"
	"strake/meta/state"
	"strake/proto/pb"
)

// sixHosts returns a cell whose chunk server n is on host hn, with two in each rack.
func sixHosts(t *testing.T) *state.View {
	s := state.New()
	commands := []state.Command{state.FormCell{Cell: 1}}
	for n := range byte(6) {
		commands = append(commands, state.RegisterServer{UUID: layout.UUID{n + 1}, Domain: fmt.Sprintf("z/r%d/h%d", n/2, n+1), DataAddress: fmt.Sprintf("h%d:7410", n+1),
			Devices: []state.DeviceReport{{UUID: layout.UUID{1, n + 1}, Total: 1 << 40, Incarnation: 1}}})
	}
	for i, c := range commands {
		if r := s.Apply(uint64(i+1), c); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	return s.View()
}

func TestWhetherTheMetadataMajoritySurvivesARack(t *testing.T) {
	view := sixHosts(t)
	for want, lists := range map[string][][]string{
		"yes":     {{"h1", "H3", "h5"}, {"h1", "h2", "h3", "h4", "h5"}},
		"no":      {{"h1"}, {"elsewhere"}, {"h1", "h2", "h5"}, {"h1", "h3", "down"}},
		"unknown": {{"h1", "h3", "elsewhere"}},
	} {
		for _, hosts := range lists {
			var members []*pb.Member
			for _, host := range hosts {
				members = append(members, &pb.Member{Address: host + ":7400", Voter: true, Reachable: host != "down"})
			}
			if got, text := metadataCover(view, members, topology.Rack); got != want {
				t.Errorf("on %v: %s (%s), want %s", hosts, got, text, want)
			}
		}
	}
}

func TestAMachineMayNotStopIfTheMetadataMajorityNeedsIt(t *testing.T) {
	view := sixHosts(t)
	member := func(host string, reachable bool) replica.Member {
		return replica.Member{Address: host + ":7400", Voter: true, Reachable: reachable}
	}
	for _, c := range []struct {
		members         []replica.Member
		warned, refused bool
	}{
		{members: []replica.Member{member("h1", true), member("h3", true), member("h5", true)}},
		{members: []replica.Member{member("h1", false), member("h3", true), member("h5", true)}},
		{members: []replica.Member{member("h1", true), member("h3", true), member("h5", false)}, refused: true},
		{members: []replica.Member{member("h1", true)}, warned: true},
	} {
		if warnings, err := MayStopMachines(view, []layout.ServerID{1}, c.members); (len(warnings) > 0) != c.warned || (err != nil) != c.refused {
			t.Errorf("%+v: %q, %v", c, warnings, err)
		}
	}
}

func TestMachinesThatHoldTheMetadataMajorityMayNotStopTogether(t *testing.T) {
	var members []replica.Member
	for _, host := range []string{"h1", "h3", "h5"} {
		members = append(members, replica.Member{Address: host + ":7400", Voter: true, Reachable: true})
	}
	if _, err := MayStopMachines(sixHosts(t), []layout.ServerID{1, 3}, members); err == nil {
		t.Error("two of three metadata servers may stop")
	}
}

func TestAMistypedDomainIsListedFirst(t *testing.T) {
	var cluster placement.Cluster
	for i, domain := range []string{"z/r1/a", "z/r1/b", "z/r2/c", "z/r2/d", "z/rr2/e"} {
		cluster.Devices = append(cluster.Devices, placement.Device{ID: layout.DeviceID(i + 1), Server: layout.ServerID(i + 1), Domain: domain})
	}
	const want = `"z/rr2" has 1 server, "z/r1" has 2 servers, "z/r2" has 2 servers`
	if got := shapeOf(cluster, nil).smallestDomains(topology.Rack); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
