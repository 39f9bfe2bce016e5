// Package session is the client's connection to the metadata service.
//
// A [Session] renews itself in the background and passes the service's events to the
// volumes that are open for writing (see [Writer]). Leases and snapshot pins belong to
// it. It also caches where segments are stored ([Placements]) and the names of classes, keeps block tokens
// fresh ([Tokens]), reports bad shards and slow devices, and reports calls that block for a long time. It never
// contacts a chunk server's data port: package peers does that.
//
// # Invariants
//
//   - No read or write waits for a renewal, so a metadata outage does not stop I/O.
//   - When the service ends the session, every writer whose lease belongs to it is
//     stopped. The Session then opens a new one and pins the open snapshots again.
//   - A [Segment] never changes. A new placement replaces it in the cache.
//
// # Locking
//
// Each part has its own mutex, and none is held during a call to the metadata service or
// to a Writer. The package follows the rules of package task, so the simulation runs it.
package session
