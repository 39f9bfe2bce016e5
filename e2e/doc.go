// Package e2e holds the tests of whole cells: servers as separate processes, killed,
// paused and restarted under load. docs/guarantees.md#guarantees says what they check.
//
// It and its subpackages are a test harness, and their exported names may change. The
// exceptions are bench, cluster and workload, which forward released names to ctl/bench.
package e2e
