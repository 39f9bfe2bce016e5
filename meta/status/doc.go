// Package status describes a cell for its operators: `strake status`, the explanation of a
// volume, the progress of rebuilds, the Prometheus metrics, and whether devices can be
// drained or removed safely.
//
// A [Reporter] only reads the state and the leader's controllers. It proposes nothing and
// calls no other server, because it runs for every scrape of the metrics. Its only state is
// the cached scan of hosts, which has its own mutex.
//
// Whether a device is drained is derived from the state each time. A recorded value would miss a move or an
// allocation in flight.
package status
