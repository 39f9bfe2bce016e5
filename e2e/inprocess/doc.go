// Package inprocess runs a whole cell in the test's own process: the real metadata servers
// and chunk servers, with their disks in memory. A test kills, pauses and restarts them,
// and uses the cell through the client library.
//
// With [Options.Network] the cell runs on an in-memory network, so it can run in a
// testing/synctest bubble. Time then advances only when every goroutine is blocked: timeouts
// cost nothing, and the load on the machine cannot trigger one. Prefer this mode. Loopback
// is for tests that involve the kernel or another process, and for benchmarks.
//
// Each chunk server is behind a proxy, its gate, whose address survives restarts. A closed
// gate refuses connections. A paused gate accepts them and passes nothing on, like a stopped
// process. A killed server keeps what it wrote. After a power cut it keeps what it synced,
// and a random part of the rest.
//
// A Cell's methods are safe for concurrent use, except for two calls on the same server.
package inprocess
