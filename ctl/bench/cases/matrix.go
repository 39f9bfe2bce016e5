package cases

import (
	"path"
	"strings"

	"strake/internal/errs"
)

// A victim is a load whose latency is looked at, at a rate that leaves its devices
// mostly idle: an open loop, so that it counts what a user would have waited.
func Victims() []Case {
	return []Case{
		{Name: "inference-4k-qd1", Block: 4 * KiB, Depth: 1, Random: true, Class: "inference", Rate: 250},
		{Name: "inference-64k-qd4", Block: 64 * KiB, Depth: 4, Random: true, Class: "inference", Rate: 150},
		{Name: "training-1m-qd8", Block: MiB, Depth: 8, Class: "training", Rate: 40},
	}
}

// Control is the victim that uses nothing of strake: 4 KiB over bare TCP. What
// happens to it, the machine does, not the cell. Its rate keeps it out of step with
// the victim beside it.
func Control() Case { return Case{Name: "tcp-echo", Block: 4 * KiB, Depth: 1, Rate: 241} }

// Alone is the aggressor that does nothing.
const Alone = "none"

// AggressorLoads are aggressors that are clients; each goes as fast as it can.
func AggressorLoads() []Case {
	return []Case{
		{Name: "training-reads", Block: MiB, Depth: 8, Class: "training"},
		{Name: "checkpoint-writes", Block: 4 * MiB, Depth: 16, Write: true, Class: "checkpoint", Settle: true},
		{Name: "random-writes", Block: 4 * KiB, Depth: 32, Write: true, Random: true, Flush: true, Class: "training"},
		{Name: "cleaning", Block: 64 * KiB, Depth: 8, Write: true, Random: true, Class: "background", Clean: true},
	}
}

// Sharing is an aggressor in the victim's own process and client: what
// checkpoint-writes does. It tells how well one client keeps its classes apart, and
// is no part of the matrix unless it is named.
const Sharing = "own-checkpoint-writes"

// crowd is an aggressor of many processes. It takes gigabytes of memory, so it runs only if a pattern spells its name out.
func crowd() Case {
	return Case{Name: "training-crowd", Block: 4 * MiB, Depth: 32, Random: true, Class: "training", Clients: 16}
}

// crowdVictims are the victims of the crowd. They lie on both sides of the size from which a read's reply
// needs buffers of its own, and the last reads the blocks of a KV cache.
func crowdVictims() []Case {
	return []Case{
		{Name: "inference-32k", Block: 32 * KiB, Depth: 16, Random: true, Class: "inference", Rate: 50},
		{Name: "inference-64k", Block: 64 * KiB, Depth: 16, Random: true, Class: "inference", Rate: 50},
		{Name: "inference-2m", Block: 2 * MiB, Depth: 4, Random: true, Class: "inference", Rate: 5},
	}
}

func allVictims() []Case { return append(Victims(), crowdVictims()...) }

// Aggressors that are the cell's own work.
const (
	Rebuilding = "rebuild"
	Scrubbing  = "scrub"
)

// Aggressors returns the names of all, the idle one first.
func Aggressors() []string {
	names := []string{Alone}
	for _, c := range AggressorLoads() {
		names = append(names, c.Name)
	}
	return append(names, Scrubbing, Rebuilding)
}

// known are the aggressors that a pattern may name.
func known() []string { return append(Aggressors(), Sharing, crowd().Name) }

// Matrix is what is asked for: by aggressor, the victims beside it.
type Matrix struct {
	Aggressors []string
	Victims    map[string][]Case // by aggressor
	Crowd      Case              // the aggressor that is many processes
}

// NewMatrix chooses pairs `victim:aggressor` by patterns, comma-separated; empty:
// all but those of sharing. Every victim that is chosen also runs alone, first. Error: InvalidArgument.
func NewMatrix(patterns string) (Matrix, error) {
	m := Matrix{Victims: map[string][]Case{}, Crowd: crowd()}
	names := append(Aggressors(), Sharing)
	if patterns == "" {
		patterns, names = "*:*", Aggressors()
	}
	chosen := map[string]bool{}
	for _, p := range strings.Split(patterns, ",") {
		found, victims, aggressors := false, Victims(), names
		if strings.HasSuffix(strings.TrimSpace(p), ":"+crowd().Name) {
			victims, aggressors = crowdVictims(), []string{crowd().Name}
		}
		for _, v := range victims {
			for _, a := range aggressors {
				if ok, err := path.Match(strings.TrimSpace(p), v.Name+":"+a); ok && err == nil {
					found, chosen[v.Name+":"+a], chosen[v.Name+":"+Alone] = true, true, true
				}
			}
		}
		if !found {
			return m, errs.New(errs.InvalidArgument, "choose pairs", "no pair matches %q", p).
				WithHint("VICTIM:AGGRESSOR; victims %s; aggressors %s; the victims of %s are %s",
					strings.Join(namesOf(Victims()), ", "), strings.Join(known(), ", "), crowd().Name, strings.Join(namesOf(crowdVictims()), ", "))
		}
	}
	for _, a := range known() {
		for _, v := range allVictims() {
			if chosen[v.Name+":"+a] {
				m.Victims[a] = append(m.Victims[a], v)
			}
		}
		if len(m.Victims[a]) > 0 {
			m.Aggressors = append(m.Aggressors, a)
		}
	}
	return m, nil
}

func namesOf(cases []Case) (names []string) {
	for _, c := range cases {
		names = append(names, c.Name)
	}
	return names
}

// PairNames lists what a pair can be chosen by.
func PairNames() (victimNames, aggressorNames []string) { return namesOf(Victims()), known() }
