package verdict

import "slices"

// A port is slow if most others are more than slowPortTimes as fast. That detects a 1 Gbit/s port among 25
// Gbit/s ports, but lets a cell mix 10 with 100 Gbit/s, or 25 with 400 Gbit/s.
const slowPortTimes = 16

// Port is the network port of a chunk server. Its speeds are in bytes a second, and 0 if unknown.
type Port struct {
	Speed      int64 // as negotiated
	Configured int64 // what the operator expects
}

// intended reports whether the port runs at least as fast as the operator has configured.
func (p Port) intended() bool { return p.Configured > 0 && p.Speed >= p.Configured }

// slowPorts returns the chunk servers whose ports came up at a far lower speed than those of the majority.
func (a *analysis) slowPorts() map[Node]Fault {
	var speeds []int64
	for _, n := range a.servers {
		speeds = append(speeds, a.hosts[n].Port.Speed)
	}
	slices.Sort(speeds)
	faults := map[Node]Fault{}
	for _, n := range a.servers {
		port, baseline := a.hosts[n].Port, speeds[(len(speeds)-1)/2]
		if port.Speed > 0 && baseline > slowPortTimes*port.Speed && !port.intended() {
			faults[n] = Fault{Symptom: SlowPort, Rate: port.Speed, Usual: baseline}
		}
	}
	return faults
}
