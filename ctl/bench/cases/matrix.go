package cases

import (
	"path"
	"strings"

	"strake/internal/errs"
)

// Victims returns the loads whose latency is measured while a competing load, the aggressor, runs. Their
// rates leave the devices mostly idle. They run in an open loop, so their latencies show how long a user
// would have waited.
func Victims() []Case {
	return []Case{
		{Name: "inference-4k-qd1", Block: 4 * KiB, Depth: 1, Random: true, Class: "inference", Rate: 250},
		{Name: "inference-64k-qd4", Block: 64 * KiB, Depth: 4, Random: true, Class: "inference", Rate: 150},
		{Name: "training-1m-qd8", Block: MiB, Depth: 8, Class: "training", Rate: 40},
	}
}

// Control returns the victim that does not use strake: 4 KiB over raw TCP. Any slowdown that it sees is
// caused by the machine and not by the cell. Its rate keeps it out of step with the victim that runs
// alongside it.
func Control() Case { return Case{Name: "tcp-echo", Block: 4 * KiB, Depth: 1, Rate: 241} }

// Alone is the aggressor that does nothing.
const Alone = "none"

// AggressorLoads returns the aggressors that are clients. Each runs as fast as it can.
func AggressorLoads() []Case {
	return []Case{
		{Name: "training-reads", Block: MiB, Depth: 8, Class: "training"},
		{Name: "checkpoint-writes", Block: 4 * MiB, Depth: 16, Write: true, Class: "checkpoint", Settle: true},
		{Name: "random-writes", Block: 4 * KiB, Depth: 32, Write: true, Random: true, Flush: true, Class: "training"},
		{Name: "cleaning", Block: 64 * KiB, Depth: 8, Write: true, Random: true, Class: "background", Clean: true},
	}
}

// Sharing is an aggressor that runs the load of checkpoint-writes in the victim's own process and client. It
// shows how well one client isolates its classes. It is part of the matrix only if it is named.
const Sharing = "own-checkpoint-writes"

// crowd is an aggressor of many processes. It takes gigabytes of memory, so it runs only if a pattern spells its name out.
func crowd() Case {
	return Case{Name: "training-crowd", Block: 4 * MiB, Depth: 32, Random: true, Class: "training", Clients: 16}
}

// crowdVictims returns the victims of the crowd. Their sizes lie on both sides of the threshold at which a
// read's reply needs its own buffers. The last one reads blocks of the size that a KV cache uses.
func crowdVictims() []Case {
	return []Case{
		{Name: "inference-32k", Block: 32 * KiB, Depth: 16, Random: true, Class: "inference", Rate: 50},
		{Name: "inference-64k", Block: 64 * KiB, Depth: 16, Random: true, Class: "inference", Rate: 50},
		{Name: "inference-2m", Block: 2 * MiB, Depth: 4, Random: true, Class: "inference", Rate: 5},
	}
}

func allVictims() []Case { return append(Victims(), crowdVictims()...) }

// Aggressors that are the cell's own background work.
const (
	Rebuilding = "rebuild"
	Scrubbing  = "scrub"
)

// Aggressors returns the names of the default aggressors, the idle one first.
func Aggressors() []string {
	names := []string{Alone}
	for _, c := range AggressorLoads() {
		names = append(names, c.Name)
	}
	return append(names, Scrubbing, Rebuilding)
}

// known returns the aggressors that a pattern may name.
func known() []string { return append(Aggressors(), Sharing, crowd().Name) }

// Matrix holds the selected aggressors and the victims to run with each.
type Matrix struct {
	Aggressors []string
	Victims    map[string][]Case // by aggressor
	Crowd      Case              // the aggressor that is many processes
}

// NewMatrix selects `victim:aggressor` pairs by comma-separated patterns. An empty string selects all pairs
// except those of Sharing and the crowd. Every selected victim also runs alone first. Errors have the kind
// InvalidArgument.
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

// PairNames returns the names that select a pair.
func PairNames() (victimNames, aggressorNames []string) { return namesOf(Victims()), known() }
