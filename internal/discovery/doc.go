// Package discovery finds cells through etcd: `etcd://HOST:PORT[,HOST:PORT...]/CELL`.
//
// A Registrar keeps a metadata server registered in etcd while it runs, and determines which servers form a new cell.
// A Follower watches the list of a cell's metadata servers. Cells lists the cells of the fleet. All keys are under
// the prefix /strake:
//
//	/strake/cells/CELL/meta/HOST:PORT  a metadata server, an endpoint of etcd's gRPC naming, under its lease
//	/strake/cells/CELL/founders        the addresses that form the cell, sorted, comma-separated; written once
//	/strake/cells/CELL/id              the cell's id, 16 hex digits; written once
//
// D1. etcd is used only to locate a cell. The cell's own log is the authority on membership, leadership and the
// content of volumes. Losing etcd or all of its data therefore stops nothing that is running: a Follower keeps the
// last addresses that it knew, and a Registrar registers its server again.
//
// D2. One transaction decides the founders of a cell. The first server that sees the required number of
// servers writes the list, and the others accept it unchanged. The list only replaces the list of peers
// that an operator would supply. The cell then forms by the rules of package meta, which refuse to form
// it twice even if etcd has lost its data.
//
// D3. A name belongs to the first cell that claimed it. A metadata server of another cell is not registered under
// that name, and logs the conflict.
//
// Each Registrar and each Follower has one goroutine, which its Close waits for, and one etcd client. The client's
// own goroutines exit when it is closed.
package discovery
