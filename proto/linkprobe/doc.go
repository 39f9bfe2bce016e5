// Package linkprobe tests the network path from one server to another, and answers such probes.
// The metadata leader chooses the paths and judges the results.
//
// A probe opens new connections, because a firewall may let established ones pass. On each port it
// exchanges a small message, and then one that fills a jumbo frame in both directions. It may then time
// a large transfer. It touches no drive and no scheduler, so it measures the network alone.
package linkprobe
