//go:build race

package bench_test

// raceEnabled: pools drop what they are given now and then, so allocations say nothing.
const raceEnabled = true
