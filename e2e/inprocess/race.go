//go:build race

package inprocess

// slow multiplies a cell's timeouts under the race detector.
const slow = 4
