package doctor

import (
	"fmt"
	"math/bits"
	"strings"

	"strake/internal/qos"
)

// checkMarks checks that RoCE's packets are mapped to a priority that has PFC. dcb must have at least one
// such priority.
func (e *Exam) checkMarks(f *findings, netdev string, dcb DCB) {
	dscp, mapped := dcb.suggestDSCP()
	addEntry := fmt.Sprintf("dcb app replace dev %s dscp-prio %d:%d", netdev, dscp, bits.TrailingZeros8(dcb.PFC))
	switch {
	case len(dcb.Priorities) == 0 && e.hasVLAN(netdev):
		f.add(Unchecked, "%s does not trust the DSCP, so RoCE has PFC only on a VLAN", netdev).
			fix("check that RoCE uses the VLAN and that the switches trust its priority field, or run: %s", addEntry)
	case !mapped:
		f.add(Warning, "%s maps no DSCP to a priority with PFC, so RoCE's packets can be dropped", netdev).fix("%s", addEntry)
	}
	if e.RDMA.Disabled() != nil {
		return // the classes' DSCP marks then apply only to TCP
	}
	var lossy []string
	for _, class := range e.Cell.Classes {
		if !dcb.lossless(class.DSCP) {
			lossy = append(lossy, class.Name)
		}
	}
	switch {
	case len(e.Cell.Classes) == 0:
		f.add(Unchecked, "whether the classes' marks lead to a priority with PFC on %s", netdev).fix("run strake doctor with an administrator's credentials")
	case len(lossy) > 0:
		f.add(Warning, "the RDMA traffic of these classes has no PFC on %s: %s", netdev, strings.Join(lossy, ", ")).
			fix("mark each of them: strake class set %s --dscp %d", lossy[0], dscp)
	case mapped:
		f.add(OK, "every class has a priority with PFC on %s", netdev)
	}
}

// lossless reports whether RDMA packets with a DSCP have PFC. A DSCP that is not in the table is taken to have
// the priority of its upper three bits, which is the transport's service level and the default of mlx5.
func (d DCB) lossless(dscp uint8) bool {
	priority, listed := d.Priorities[dscp]
	if !listed {
		priority = dscp >> 3
	}
	return d.PFC&(1<<priority) != 0
}

// suggestDSCP returns a DSCP for RoCE, and whether the table already maps it to a priority with PFC.
func (d DCB) suggestDSCP() (dscp uint8, mapped bool) {
	usual := uint8(bits.TrailingZeros8(d.PFC))<<3 | 2 // 26 for priority 3
	candidates := []uint8{usual}
	for other := range uint8(qos.MaxDSCP) {
		candidates = append(candidates, other+1)
	}
	for _, candidate := range candidates {
		_, listed := d.Priorities[candidate]
		if listed && d.lossless(candidate) {
			return candidate, true
		}
	}
	return usual, false
}

// hasVLAN reports whether a VLAN interface is stacked on an interface.
func (m Machine) hasVLAN(netdev string) bool {
	for _, name := range m.list(netDir, netdev) {
		if strings.HasPrefix(name, "upper_") && strings.Contains(m.read(netDir, netdev, name, "uevent"), "DEVTYPE=vlan") {
			return true
		}
	}
	return false
}
