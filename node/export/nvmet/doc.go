// Package nvmet exports volumes with NVMe over Fabrics. The kernel's own target speaks
// the protocol; this package configures it through configfs and serves the block
// devices behind it:
//
//	initiator --TCP or RDMA--> nvmet --> /dev/ublkbN or /dev/nbdN --> gate --> export.Volume
//
// Each volume is a subsystem with one namespace. With multipath, several gateways export
// the same subsystem, and the one that holds the volume's lease is the active path. The others are
// standbys. A gateway that has lost the lease is deposed. The gate passes I/O on only while its path is
// active.
//
//	N1  Every acknowledged write is durable. An initiator reconnects without learning
//	    that a cache was lost, so there must be none.
//	N2  A standby serves no I/O, and a deposed gateway never serves I/O again.
//	N3  An initiator never sees a request fail because of a failover. The target turns a
//	    block error into a status that forbids a retry, so a gateway drops its
//	    connections before it fails such requests. The initiator then reissues them.
//	N4  No gateway returns stale data. Chunk servers fence only writes, so an active
//	    multipath gateway serves I/O only within leaseWindow of last confirming that it
//	    holds the lease, and its successor waits that long before it starts.
//	N5  A path does not outlive its gateway. The kernel would keep it up with all I/O
//	    hanging, so a guard process takes it down when the gateway dies or stalls.
package nvmet
