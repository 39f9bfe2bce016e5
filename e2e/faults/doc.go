// Package faults measures the effect of one slow component on performance. A scene is a test scenario: a
// cell, a load and a fault. It runs the real client and servers on fake time, with production timers, and
// with drives whose log and index take time. `make bench-faults` prints the table of all scenes, and `make
// test-faults` checks the results against their bounds.
//
// A store holds mutexes while it waits for its drive, and testing/synctest stops the clock while any goroutine
// waits for a mutex. The scenes therefore change one table of the Go runtime, in their own test binary. That
// needs a linker flag, so they are behind the build tag "faults".
package faults
