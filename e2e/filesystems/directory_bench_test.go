package filesystems

import (
	"flag"
	"fmt"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"strake/files"
	"strake/files/fusemount"
	"strake/files/mount"
	"strake/files/node"
	"strake/internal/layout"
	"strake/internal/task"
)

var (
	listedNames  = flag.Int("directory.listed", 100_000, "how many names the directory has that the benchmark lists")
	createdNames = flag.Int("directory.created", 1_000_000, "how many files the benchmark creates in one directory")
)

// withCountedMount gives work a fresh mount in this process, and the link that counts its calls.
func (p *processes) withCountedMount(work func(dir string, counted *link)) {
	b, counted, dir := p.b, &link{}, p.b.TempDir()
	fs, err := node.Open(b.Context(), node.Config{RT: task.Real, Log: quiet, Cell: through{p.dial().Internal().Files(), counted}, Name: layout.VolumeName{Volume: "fs"}})
	must(b, err)
	m, err := mount.Start(fs, dir, mount.Options{Options: fusemount.Options{Name: "fs", Logger: quiet}})
	must(b, err)
	defer func() {
		must(b, m.Unmount())
		<-m.Done()
		must(b, fs.Close(b.Context()))
	}()
	work(dir, counted)
}

// BenchmarkBusyNeighbor counts a mount's calls during 3,000 stats of an unchanged tree. Once a second, another node
// saves a file into a directory that the mount has listed, or into the tree's parent. The calls include those that
// renew the lease, and those of the listings. The target is at most 50.
func BenchmarkBusyNeighbor(b *testing.B) {
	p := startProcesses(b, 6)
	p.withMounts(1, nil, func(dirs []string) {
		writer := dirs[0]
		p.script(writer, "mkdir -p home/env/p{0..9} jobs/{0..39}; touch home/env/p{0..9}/m{0..29}.py")
		time.Sleep(restTime)
		p.withCountedMount(func(reader string, counted *link) {
			measure := func(name string, change func(round int) error) {
				stop := eachSecond(b, change)
				defer stop()
				counted.calls.Store(0)
				statTree(b, reader+"/home/env")
				b.ReportMetric(float64(counted.calls.Load()), name+"-calls")
			}
			statTree(b, reader+"/home/env")
			measure("quiet", func(int) error { return nil })
			measure("elsewhere", func(round int) error {
				job := fmt.Sprint("/jobs/", round%40)
				if _, err := os.ReadDir(reader + job); err != nil {
					return err
				}
				return os.WriteFile(writer+job+"/result", nil, 0o644)
			})
			measure("parent", func(round int) error { return os.WriteFile(fmt.Sprint(writer, "/home/result", round), nil, 0o644) })
		})
	})
}

// statTree stats 300 files ten times, with pauses in which the lease ends.
func statTree(b *testing.B, dir string) {
	for range 10 {
		for i := range 300 {
			_, err := os.Stat(fmt.Sprintf("%s/p%d/m%d.py", dir, i/30, i%30))
			must(b, err)
		}
		time.Sleep(700 * time.Millisecond)
	}
}

func eachSecond(b *testing.B, work func(round int) error) (stop func()) {
	ticker, stopped := time.NewTicker(time.Second), make(chan struct{})
	var worker sync.WaitGroup
	worker.Go(func() {
		for round := 0; ; round++ {
			select {
			case <-stopped:
				return
			case <-ticker.C:
			}
			if err := work(round); err != nil {
				b.Error(err)
			}
		}
	})
	return func() {
		close(stopped)
		worker.Wait()
	}
}

// fillDirectory creates a directory with many names, far faster than a mount can.
func (p *processes) fillDirectory(name string, count int) {
	fs, ctx := p.node(p.dial()), p.b.Context()
	dir, err := fs.Mkdir(ctx, files.RootInode, name, 0o755, node.Creator{})
	must(p.b, err)
	must(p.b, inParallel(files.Slots, func(first int) (err error) {
		for i := first; i < count && err == nil; i += files.Slots {
			_, err = fs.Mknod(ctx, dir.Inode, fmt.Sprintf("sample%07d", i), syscall.S_IFIFO|0o644, node.Creator{})
		}
		return err
	}))
	time.Sleep(restTime)
}

// BenchmarkLargeListing counts the calls of a fresh mount while programs stat every name of a large directory. The
// target for ls -l of 100,000 names is at most 500.
func BenchmarkLargeListing(b *testing.B) {
	p := startProcesses(b, 6)
	p.fillDirectory("large", *listedNames)
	for _, program := range []struct{ name, script string }{
		{"ls-l", "ls -l large"},
		{"list-then-stat", `python3 -c 'import os; [os.lstat("large/" + name) for name in os.listdir("large")]'`},
		{"du", "du large"}, // It stats the names in the order of their inode numbers.
	} {
		p.withCountedMount(func(dir string, counted *link) {
			began := time.Now()
			p.script(dir, program.script+" >/dev/null")
			b.ReportMetric(time.Since(began).Seconds(), program.name+"-s")
			b.ReportMetric(float64(counted.calls.Load()), program.name+"-calls")
		})
	}
}

// BenchmarkHugeDirectory has xargs touch create files in one directory. The targets for a million files are at most
// 30 minutes, and a rate in the last tenth of at least 0.7 of that in the first.
func BenchmarkHugeDirectory(b *testing.B) {
	p, tenth := startProcesses(b, 6), *createdNames/10
	p.withMounts(1, nil, func(dirs []string) {
		p.script(dirs[0], "mkdir huge")
		var rates []float64
		began := time.Now()
		for i := range 10 {
			partBegan := time.Now()
			p.script(dirs[0]+"/huge", fmt.Sprintf("seq -f sample%%.0f %d %d | xargs touch", i*tenth+1, (i+1)*tenth))
			rates = append(rates, float64(tenth)/time.Since(partBegan).Seconds())
		}
		b.Logf("files a second in each tenth: %.0f", rates)
		b.ReportMetric(time.Since(began).Minutes(), "minutes")
		b.ReportMetric(rates[9]/rates[0], "last/first")
	})
}

// BenchmarkFullDirectory compares the two ends of BenchmarkHugeDirectory in turns, so that a change in the machine's speed
// affects both. One cell is empty. The other has a directory that is full already, and a mount that has seen all its names.
func BenchmarkFullDirectory(b *testing.B) {
	const turns, each = 9, 2000
	empty, full := startProcesses(b, 6), startProcesses(b, 6)
	empty.fillDirectory("huge", 0)
	full.fillDirectory("huge", *createdNames)
	empty.withMounts(1, nil, func(emptyDirs []string) {
		full.withMounts(1, nil, func(fullDirs []string) {
			full.script(fullDirs[0]+"/huge", "ls -U | xargs stat --format= >/dev/null")
			var results []figures
			for turn := range turns {
				f, script := figures{}, fmt.Sprintf("seq -f sample%d-%%.0f %d | xargs touch", turn, each)
				f.time("empty", func() { empty.script(emptyDirs[0]+"/huge", script) })
				f.time("full", func() { full.script(fullDirs[0]+"/huge", script) })
				results = append(results, f)
			}
			b.ReportMetric(each/median(results, "empty"), "empty-files/s")
			b.ReportMetric(each/median(results, "full"), "full-files/s")
		})
	})
}
