package filesystems

import (
	"flag"
	"maps"
	"os/exec"
	"slices"
	"testing"
	"time"
)

// The benchmarks of names can compare the command with another, such as that of the last release. Each gets a cell of
// its own, and the two take turns, so that a change in the machine's speed affects both.

var (
	baseline = flag.String("baseline", "", "another command, with which the benchmarks of names compare this one")
	rounds   = flag.Int("rounds", 3, "how often the benchmarks of names repeat each measurement")
)

// figures has the results of one round, in seconds.
type figures map[string]float64

func (f figures) time(name string, work func()) {
	began := time.Now()
	work()
	f[name] = time.Since(began).Seconds()
}

// compare reports the median of each figure, and with a baseline also that one's and the ratio. prepare runs once for
// each cell, and returns a round.
func compare(b *testing.B, prepare func(p *processes) (round func(figures))) {
	cells := []func(figures){prepare(startProcesses(b, 6))}
	if *baseline != "" {
		cells = append(cells, prepare(startProcessesOf(b, *baseline, 6)))
	}
	results := make([][]figures, len(cells))
	for range *rounds {
		for i, round := range cells {
			f := figures{}
			round(f)
			results[i] = append(results[i], f)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(results[0][0])) {
		own := median(results[0], name)
		b.ReportMetric(own, name+"-s")
		if *baseline != "" {
			other := median(results[1], name)
			b.ReportMetric(own/other, name+"-ratio")
			b.Logf("%-18s %7.3f s, and %7.3f s with the baseline: a ratio of %.2f", name, own, other, own/other)
		}
	}
}

func median(results []figures, name string) float64 {
	var values []float64
	for _, f := range results {
		values = append(values, f[name])
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// withMounts gives work some fresh mounts, each a process of its own.
func (p *processes) withMounts(count int, flags []string, work func(dirs []string)) {
	var dirs []string
	for range count {
		dir := p.b.TempDir()
		p.run(p.binary, append([]string{"mount", "--cell", p.Cell, "fs", dir}, flags...)...)
		defer p.run("fusermount3", "-uz", dir)
		dirs = append(dirs, dir)
	}
	work(dirs)
}

// timeScript times a script on a fresh mount.
func (p *processes) timeScript(f figures, name, script string, flags ...string) {
	p.withMounts(1, flags, func(dirs []string) {
		f.time(name, func() { p.script(dirs[0], script) })
	})
}

func (p *processes) script(dir, script string) {
	p.run("bash", "-c", `set -eo pipefail; cd "$0"; `+script, dir)
}

func (p *processes) run(command string, args ...string) {
	if out, err := exec.Command(command, args...).CombinedOutput(); err != nil {
		p.b.Fatalf("%s %v: %v\n%s", command, args, err, out)
	}
}
