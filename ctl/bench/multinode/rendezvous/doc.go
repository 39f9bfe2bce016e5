// Package rendezvous lets the processes of a parallel job meet in a cell, pass barriers together and
// send messages to rank 0. It uses only volumes and their leases, so it needs no port, shared
// directory or common clock, and a tenant's credentials suffice.
//
// The names of a group's volumes begin with strake-bench.NAME, and continue as follows:
//
//	.gate     Rank 0 holds its lease, and grows it by one block to open a barrier. Looking up a
//	          size is cheap enough for a thousand nodes to poll.
//	.node-R   The mailbox of rank R holds its latest post. Its lease shows that the rank is alive.
//	.data-*   These belong to the caller, and are removed with the rest.
//
// I1. Only the holder of the gate's lease removes volumes of other ranks. That is rank 0, or after
// its death a surviving rank or the next group of that name.
//
// I2. Rank 0 creates its mailbox after it has removed an earlier group's volumes, and the other
// ranks create nothing before they have seen that mailbox.
//
// I3. A rank replaces its post only after rank 0 has opened that post's barrier, or to leave.
//
// I4. Ranks leave only after the volumes are removed, or the removal has timed out, because launchers kill
// a whole job as soon as one of its processes fails.
package rendezvous
