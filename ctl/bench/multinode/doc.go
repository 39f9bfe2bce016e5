// Package multinode runs the cases of `strake bench` on many nodes at once, and merges their
// measurements into one report. The nodes meet through package rendezvous, and the load comes from
// the same worker processes as on one machine.
//
// Each node reads and writes volumes of its own, except in a hot start, where all read one tag.
// No node prepares or checks data while another is being measured.
//
// A total rate is never overstated, because it is timed from before the first node began until the last
// node has ended. Latency percentiles come from the sum of all clients' histograms.
package multinode
