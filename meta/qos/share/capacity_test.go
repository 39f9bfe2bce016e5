package share

import (
	"testing"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/meta/state"
	"strake/proto/pb"
)

func TestCapacityIsNoMoreThanTheLinksCarry(t *testing.T) {
	const million = 1_000_000
	drive := &pb.Rate{Bytes: 6000 * million, Ops: million}
	for _, c := range []struct {
		name  string
		links []string // of the servers, which have two drives each
		speed int64
		warm  bool // each server's second drive is in the warm tier
		want  qos.Rate
	}{
		{"unknown speed", []string{"a", "b", "c"}, 0, false, qos.Rate{Bytes: 24_000 * million, Ops: 4 * million}},
		{"fast links", []string{"a", "b", "c"}, 50_000 * million, false, qos.Rate{Bytes: 24_000 * million, Ops: 4 * million}},
		{"slow links", []string{"a", "b", "c"}, 4096 * million, false, qos.Rate{Bytes: 7_372_800_000, Ops: 1_800_000}},
		{"links without names", []string{"", "", ""}, 4096 * million, false, qos.Rate{Bytes: 7_372_800_000, Ops: 1_800_000}},
		{"two servers on one link", []string{"a", "a", "c"}, 4096 * million, false, qos.Rate{Bytes: 3_686_400_000, Ops: 900_000}},
		{"two tiers on one link", []string{"a", "b", "c"}, 4096 * million, true, qos.Rate{Bytes: 3_686_400_000, Ops: 900_000}},
	} {
		s, cell := newTable(task.Real), state.New()
		commands := []state.Command{state.FormCell{Cell: 1}}
		for i, link := range c.links {
			server := state.RegisterServer{UUID: layout.UUID{byte(i + 1)}}
			for j := range 2 {
				device := state.DeviceReport{UUID: layout.UUID{byte(j + 1), byte(i + 1)}, Total: 1 << 30, Incarnation: 1, State: state.DeviceUp}
				if c.warm && j == 1 {
					device.Tier = layout.Warm
				}
				server.Devices = append(server.Devices, device)
				id := uint64(2*i + j + 1)
				s.capacities[layout.DeviceID(id)] = &pb.DeviceCapacity{Device: id, Rate: drive, Link: link, LinkSpeed: c.speed}
			}
			commands = append(commands, server)
		}
		for i, command := range commands {
			if r := cell.Apply(uint64(i+1), command); r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		if got, _, _ := s.Capacity(cell.View(), layout.Hot, func(layout.ServerID) bool { return true }); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}
