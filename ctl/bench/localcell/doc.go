// Package localcell runs a cell as separate processes on loopback, to be killed,
// paused and restarted by tests and by the demo.
//
// It owns the processes, ports, directories and logs. Tests use the cell through the client library or the
// strake command.
//
// C1. Every process is stopped by its pid when the cluster closes, and by the kernel when its parent dies
// (the parent-death signal). That signal is tied to the thread that started the child. One goroutine
// therefore starts all processes, and stays locked to its thread for the lifetime of the cluster (spawn.go).
//
// C2. A process keeps its addresses and directories across restarts.
//
// C3. Waits do not sleep for a fixed time. They poll the cell's status until it reaches the wanted state or a
// deadline passes.
//
// C4. If a process exits unexpectedly, panics or reports a data race, the cluster's Close fails with the tail
// of its log.
package localcell
