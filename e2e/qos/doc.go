// Package qos measures the latency of inference traffic in a busy GPU cluster. It runs the real client and
// servers at their default settings on fake time, with the links and drives of package hardware. The host's
// own stalls therefore cannot hide a fault of the cell. CPU work takes no fake time, so the results are
// simulated.
//
// scene_test.go has the hardware and the order of events, and report_test.go the cases of `make bench-qos`.
// e2e/README.md#the-qos-scene says what is scaled down.
package qos
