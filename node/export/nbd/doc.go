// Package nbd serves disks over the Network Block Device protocol, to any client
// (Server) or to this machine's kernel (Driver).
//
// It implements fixed newstyle negotiation, STARTTLS (see Guard), structured replies and the
// base:allocation context. All connections to an export share one Disk, so a flush on any of
// them covers the writes that completed on all of them, as NBD_FLAG_CAN_MULTI_CONN promises.
//
// One goroutine reads a connection's requests and passes each to a worker. A worker
// that has a reply sends it, together with those that queued up meanwhile. A payload
// moves between the socket and the Disk in one buffer and is not copied here.
//
// A length from the peer is checked before it sizes anything. A connection can always
// hold maxInFlight requests and maxInFlightBytes of payload, whatever other
// connections do. Large requests may borrow more; see window.
package nbd
