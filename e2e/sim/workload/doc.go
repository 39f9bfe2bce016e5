// Package workload is what the clients of the simulation do: random reads, writes and
// flushes (script.go), snapshots, clones and rollbacks (admin.go), and competing for single
// blocks (linear.go). Every operation is reported to the oracle.
package workload
