// Package leasewait lets a gateway that was restarted wait for the leases of the process that it replaces.
//
// A process that has crashed holds its leases until its session expires, and until then it looks like
// a live writer. Taking them by force would fence such a writer, so the gateway waits.
package leasewait
