// Package chunkd is the chunk server process. It assembles the devices, the data plane and the control
// service, and reports to the metadata service.
//
// It owns the order of startup and shutdown. Package store owns data on disk; package server owns connections.
//
// Invariants:
//
//	I1  Nothing is served before every device's store was opened (its incarnation
//	    raised and synced) and the metadata leader has recorded the registration.
//	I2  Nothing is written to a directory before the metadata leader has accepted it.
//	    A device of another cell is left out; a device of another server moves to this server.
//	I3  Only an empty directory is formatted. If the cell is missing a device that was
//	    expected here, formatting also requires Config.AllowFormat.
//	I4  A device stops serving if the metadata leader knows a later incarnation of it.
//	    Either this process runs on a copy, or the disk has moved to another server.
//	I5  Shutdown answers the requests already received, then makes everything durable.
//
// Startup. Listen (so that addresses are known) → read the superblocks → get the cell's ID from them or from
// the metadata service → have the leader check the directories → format the empty ones → open the stores →
// register → serve. Each step runs on all disks in parallel, and leaves out those that fail or hang. If the
// metadata service is unreachable, startup retries until its context ends. Once the server is serving, the janitor
// takes each device's inventory, for which the leader waits before it counts the device as redundancy.
//
// Concurrency. Close stops and waits for the goroutines that Server.serve starts. The main ones are the data
// plane's accept loop, the gRPC server, the janitor, the heartbeat loop, and a prober and a failure watcher
// for each device. The heartbeat loop registers again if the leader does not know the server. It reads disk
// usage and updates the METAS, LEVEL and RESTORED files on other goroutines, so a hung disk cannot block it.
//
// # Design notes
//
//   - Device latency is measured with probes, not from served requests: probes are the same
//     on every device, run while it is idle, and detect a hang.
//   - Calibration runs through the scheduler and counts concurrent work, so it needs no
//     idle device. Its result is not stored, because it would outlive a change of the
//     hardware.
package chunkd
