package rdma

import (
	"fmt"

	"strake/internal/network/rdma/verbs"
)

// dropPrecedenceBits is the number of a DSCP's bits below its class selector.
const dropPrecedenceBits = 3

// onEthernet reports whether an endpoint uses RoCE, and not InfiniBand.
func onEthernet(e verbs.Endpoint) bool { return e.LID == 0 }

// choosePath returns the path from own, a queue pair on port, to peer.
func (s Settings) choosePath(port verbs.Port, own, peer verbs.Endpoint, dscp uint8) verbs.Path {
	path := verbs.Path{Peer: peer, DSCP: dscp}
	if onEthernet(own) {
		// An adapter that does not trust the DSCP takes a packet's priority from the service level.
		// The class selector is the priority that adapters and switches give a DSCP by default.
		path.ServiceLevel = dscp >> dropPrecedenceBits
		path.Global = true
		return path
	}
	// Virtual functions can share a LID, and then only the GID in the header tells them apart.
	// So the header is needed in both directions if either end needs it.
	path.Global = own.NeedsGRH || peer.NeedsGRH
	// Ends whose partitions differ fall back to the first key in their tables, unless the user has chosen the partition.
	if s.PKey != 0 || samePartition(own.PKey, peer.PKey) {
		path.PKeyIndex = port.PKeyIndex
	}
	return path
}

// describePartitionProblem says what in the partition keys of two ends may explain a failed probe, or returns "".
// The result continues a sentence.
func describePartitionProblem(client, server verbs.Endpoint) string {
	switch {
	case client.PKey == 0:
		return ""
	case !samePartition(client.PKey, server.PKey):
		return fmt.Sprintf("; the client has the partition key %#04x, and the server has %#04x", client.PKey, server.PKey)
	case (client.PKey|server.PKey)&fullMember == 0:
		return fmt.Sprintf("; both ends are only limited members of the partition %#04x", client.PKey)
	}
	return ""
}
