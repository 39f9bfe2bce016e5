// Package container runs a cell as containers on private networks, and tests what needs
// machines with addresses and disks of their own. `make e2e` runs the tests; without the
// flag -containers they are skipped. A seed decides every choice, and -seed=N repeats it.
// Times that depend on the machine's load are logged, and checked only with -bars.
//
// The package owns the engine's containers, networks, volumes and images whose names begin
// with strake-e2e-PID, and removes those that a dead process left behind. No port is
// published to the host, and no network has a route out.
//
// N1. A node keeps its name, volume and command line across restarts, upgrades and address
// changes. Its container and addresses may change.
//
// N2. Waits poll for a condition until a deadline; nothing sleeps for a fixed time.
//
// N3. The timeline records each action on a cell. A failing test prints it, with the seed
// and the end of each log.
//
// Only the test's goroutine may call a Cell's methods.
package container
