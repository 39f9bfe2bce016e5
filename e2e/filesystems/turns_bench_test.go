package filesystems

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// openOnMounts opens one file on each of some mounts, which are processes of their own.
func (p *processes) openOnMounts(count, flags int) (list []*os.File) {
	for range count {
		dir := p.b.TempDir()
		must(p.b, exec.Command(*binary, "mount", "--cell", p.Cell, "fs", dir).Run())
		p.b.Cleanup(func() { exec.Command("fusermount3", "-uz", dir).Run() })
		must(p.b, os.WriteFile(dir+"/f", nil, 0o644))
		f, err := os.OpenFile(dir+"/f", flags, 0)
		must(p.b, err)
		p.b.Cleanup(func() { f.Close() })
		list = append(list, f)
	}
	return list
}

func reportTimes(b *testing.B, name string, times []time.Duration) {
	slices.Sort(times)
	b.ReportMetric(times[len(times)/2].Seconds()*1000, name+"-p50-ms")
	b.ReportMetric(times[len(times)*99/100].Seconds()*1000, name+"-p99-ms")
}

// BenchmarkHandover passes a file, and then a lock under which the file is written, back and forth between two mounts.
func BenchmarkHandover(b *testing.B) {
	const rounds, pause = 500, 10 * time.Millisecond
	nodes, line := startProcesses(b, 6).openOnMounts(2, os.O_WRONLY|os.O_APPEND), []byte("a line of a log\n")
	var times []time.Duration
	for i := range rounds {
		time.Sleep(pause)
		began := time.Now()
		_, err := nodes[i%2].Write(line)
		must(b, err)
		times = append(times, time.Since(began))
	}
	reportTimes(b, "file", times)

	times = nil
	must(b, unix.Flock(int(nodes[0].Fd()), unix.LOCK_EX))
	for i := range rounds {
		holder, granted := nodes[i%2], make(chan error)
		go func() { granted <- unix.Flock(int(nodes[1-i%2].Fd()), unix.LOCK_EX) }()
		_, err := holder.Write(line)
		must(b, err)
		time.Sleep(pause)
		began := time.Now()
		must(b, unix.Flock(int(holder.Fd()), unix.LOCK_UN))
		must(b, <-granted)
		times = append(times, time.Since(began))
	}
	reportTimes(b, "lock", times)
}

// BenchmarkSharedLog has 16 mounts each append a line ten times a second. It reports how long after they were due the appends
// returned, which grows without bound unless the file system keeps up.
func BenchmarkSharedLog(b *testing.B) {
	const mounts, lines, period = 16, 200, 100 * time.Millisecond
	nodes := startProcesses(b, 6).openOnMounts(mounts, os.O_WRONLY|os.O_APPEND)
	late := make([]time.Duration, mounts*lines)
	began := time.Now()
	var writers sync.WaitGroup
	for rank, f := range nodes {
		writers.Go(func() {
			for n := range lines {
				due := began.Add(time.Duration(n)*period + time.Duration(rank)*period/mounts)
				time.Sleep(time.Until(due))
				if _, err := fmt.Fprintf(f, "rank %d step %d %080d\n", rank, n, 0); err != nil {
					b.Error(err)
				}
				late[rank*lines+n] = time.Since(due)
			}
			if err := f.Close(); err != nil {
				b.Error(err)
			}
		})
	}
	writers.Wait()
	b.ReportMetric(mounts*lines/time.Since(began).Seconds(), "lines/s")
	reportTimes(b, "late", late)
	log, err := os.ReadFile(nodes[0].Name())
	must(b, err)
	for i := range late {
		if line := fmt.Appendf(nil, "rank %d step %d %080d\n", i/lines, i%lines, 0); bytes.Count(log, line) != 1 {
			b.Fatalf("the log does not have %q once", line)
		}
	}
}
