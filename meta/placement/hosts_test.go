package placement

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"

	"strake/internal/layout"
)

// onHosts makes a cluster whose hosts run the given numbers of servers, with two devices each.
func onHosts(servers ...int) Cluster {
	var domains []string
	for host, n := range servers {
		domains = append(domains, slices.Repeat([]string{fmt.Sprintf("z/r/h%d", host)}, n)...)
	}
	return cell(len(domains), 2, func(s int) string { return domains[s] })
}

// mostOnOneHost is the largest number of the devices that share a host.
func mostOnOneHost(h Hosts, devices []layout.DeviceID) int {
	counts := make([]int, len(h.Names))
	for _, id := range devices {
		counts[h.Of[id]]++
	}
	return slices.Max(counts)
}

func TestSegmentsSurviveAHostExactlyWhenProtectSaysSo(t *testing.T) {
	rnd := rand.New(rand.NewSource(1))
	for range 300 {
		servers := make([]int, 2+rnd.Intn(4))
		for i := range servers {
			servers[i] = 1 + rnd.Intn(5)
		}
		c := onHosts(servers...)
		g := layout.Geometry{K: uint8(1 + rnd.Intn(8)), M: uint8(1 + rnd.Intn(min(3, len(c.Devices)/2-1)))}
		hosts := c.Hosts()
		widest, ok := hosts.Protect(g)
		if _, fits := hosts.Protect(widest); !fits {
			t.Fatalf("servers %v: %v is recommended instead of %v, and is not protected either", servers, widest, g)
		}
		devices, _, err := Place(c, Request{Geometry: g, ShardLength: 1 << 20}, rnd)
		if err != nil {
			t.Fatal(err)
		}
		if most := mostOnOneHost(hosts, devices); (most <= int(g.M)) != ok {
			t.Fatalf("servers %v, %v: Protect says %v, and one host has %d shards", servers, g, ok, most)
		}
		onServers := map[layout.ServerID]bool{}
		for _, id := range devices {
			onServers[c.Devices[id-1].Server] = true
		}
		if len(onServers) != len(devices) {
			t.Fatalf("servers %v, %v: devices %v share a server", servers, g, devices)
		}
	}
}

func TestARebuiltShardAvoidsCrowdedHosts(t *testing.T) {
	c, rnd := onHosts(4, 4, 4), rand.New(rand.NewSource(1))
	others := []layout.DeviceID{1, 3, 9, 11, 17} // two, two and one
	for range 20 {
		id, err := New(c).Substitute(Substitution{Others: others, Length: 1 << 20}, rnd)
		if most := mostOnOneHost(c.Hosts(), append(slices.Clone(others), id)); err != nil || most != 2 {
			t.Fatalf("device %d puts %d shards on one host: %v", id, most, err)
		}
	}
}
