// Package meta is the metadata server: one process of a cell's metadata service.
//
// It owns how a process becomes a member (form.go decides, join.go queries the peers and acts) and how it starts and
// stops. Each package below it has one job: state is the state machine, replica replicates it, and server is the API.
// Package leader runs the controllers, which the other packages provide by subject.
//
// # One port
//
// A server has one address for everything. mux separates raft connections from gRPC connections by their first byte.
// Other processes know the server by its advertised address, a stable name that is resolved at each dial. The same
// command starts each server: `strake meta serve --listen A --peers A,B,C --dir D`.
//
// # How a server becomes a member
//
//	state on disk                    it resumes; the list of peers does not decide membership
//	no state, but a marker           it was wiped: it never forms a cell, and starts once listed as a non-voter
//	no state, a peer knows a cell    treated as wiped, because it may have been a member on another disk
//	no state, all empty, same list   the first in sorted order bootstraps the group; the others start and wait
//	anything else                    it waits, and logs the reason
//
// The first leader proposes FormCell with a random cell id.
//
// A server does not connect to a member of a release before 0.6.0, and stops if such a member leads it.
//
// # Goroutines
//
// The server runs the gRPC server, join (until the replica has started), refuseOldLeaders, and the goroutines of mux and
// replica. A fatal failure (see replica, I1 and I5) is delivered on the channel that Fatal returns. Run returns it so that main
// can exit. Close stops things in this order: join, controllers, leadership, raft, gRPC, port.
package meta
