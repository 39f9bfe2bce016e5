//go:build race

package localcell

const raceEnabled = true
