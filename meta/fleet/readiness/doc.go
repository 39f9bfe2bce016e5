// Package readiness decides when the shards of a chunk server count as redundancy. Heartbeats show only that the
// server can reach the leader. A device is ready once, since its server's registration:
//
//  1. the leader has reached the device's incarnation at the server's control address,
//  2. another chunk server has reached the same server at its data address, which the leader need not have access to, and
//  3. the server has reported the device's missing shards.
//
// Readiness affects only what the leader promises. A server that is not ready serves requests and takes new shards.
// A device stays ready until its server registers again; package links finds the faults that come later.
//
// Readiness is soft state, so a new leader checks each server again. Heartbeats start the checks, which
// [Tracker.Run] performs. The mutex is never held during a call.
package readiness
