package filesystems

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
	"strake/files"
	"strake/files/node"
	"strake/internal/layout"
	"strake/internal/task"
)

var binary = flag.String("strake", "../../bin/strake", "the command, for the benchmarks")

// processes is a cell of real processes with the file system "fs".
type processes struct {
	*localcell.Cluster
	b      *testing.B
	binary string
	admin  *client.Cell
}

func startProcesses(b *testing.B, chunkds int) *processes {
	if _, err := os.Stat(*binary); err != nil {
		built, err := testcell.Build(b.Context(), b.TempDir())
		must(b, err)
		*binary = built
		b.Cleanup(func() { *binary = "" })
	}
	return startProcessesOf(b, *binary, chunkds)
}

func startProcessesOf(b *testing.B, binary string, chunkds int) *processes {
	p := &processes{b: b, binary: binary, Cluster: testcell.New(b, localcell.Options{Binary: binary, Chunkds: chunkds, ChunkdArgs: []string{"--read-cache=0"}})}
	p.admin = p.dial()
	_, err := p.admin.CreateFileSystem(b.Context(), "fs", client.FileSystemOptions{Size: 16 << 30, Overcommit: true})
	must(b, err)
	return p
}

func (p *processes) dial() *client.Cell {
	cell, err := client.Dial(p.b.Context(), client.Config{Addresses: p.Cell, WaitForServers: true})
	must(p.b, err)
	p.b.Cleanup(cell.Abandon)
	return cell
}

func (p *processes) node(cell *client.Cell) *node.FS {
	fs, err := node.Open(p.b.Context(), node.Config{RT: task.Real, Log: quiet, Cell: cell.Internal().Files(), Name: layout.VolumeName{Volume: "fs"}})
	must(p.b, err)
	p.b.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		fs.Close(ctx)
	})
	return fs
}

// host returns the chunk server that runs the name server.
func (p *processes) host() *localcell.Process {
	info, err := p.admin.FileSystem(p.b.Context(), "fs")
	must(p.b, err)
	servers, err := p.admin.Servers(p.b.Context())
	must(p.b, err)
	for _, s := range servers {
		for _, process := range p.Chunkds {
			if uint64(s.ID) == info.Server && bench.Listeners([]string{s.Address})[s.Address] == process.Pid() {
				return process
			}
		}
	}
	panic("the name server has no host")
}

func saveFile(ctx context.Context, fs *node.FS, name string, data []byte) error {
	h, err := fs.CreateFile(ctx, files.RootInode, name, 0o644, node.Creator{})
	if err != nil {
		return err
	}
	if _, err = h.WriteAt(ctx, data, 0); err != nil {
		return err
	}
	return h.Close(ctx)
}

// BenchmarkNameServer has four nodes keep 64 calls each in flight. The rate for one core follows from the CPU time of
// the name server's process, which also stores a shard of its log.
func BenchmarkNameServer(b *testing.B) {
	p, ctx := startProcesses(b, 6), b.Context()
	nodes := []*node.FS{p.node(p.dial()), p.node(p.dial()), p.node(p.dial()), p.node(p.dial())}
	const count = 100_000
	meter := bench.HostMeter{PIDs: map[string][]int{bench.RoleChunkd: {p.host().Pid()}}}
	measure := func(name string, op func(fs *node.FS, name string) (node.Attr, error)) {
		before, err := meter.Read()
		must(b, err)
		var next atomic.Int64
		var callers sync.WaitGroup
		for i := range len(nodes) * files.Slots {
			callers.Go(func() {
				for n := next.Add(1); n <= count; n = next.Add(1) {
					if _, err := op(nodes[i%len(nodes)], fmt.Sprintf("sample-%08d", n)); err != nil {
						b.Error(err)
						return
					}
				}
			})
		}
		callers.Wait()
		after, err := meter.Read()
		must(b, err)
		b.ReportMetric(count/after.At.Sub(before.At).Seconds(), name+"/s")
		b.ReportMetric(count/after.Used(before)[bench.RoleChunkd], name+"/core-s")
	}
	measure("creates", func(fs *node.FS, name string) (node.Attr, error) {
		return fs.Mkdir(ctx, files.RootInode, name, 0, node.Creator{})
	})
	measure("lookups", func(fs *node.FS, name string) (node.Attr, error) { return fs.Lookup(ctx, files.RootInode, name) })
}

// BenchmarkFailover kills the name server's chunk server under a job that saves files, and reports its longest wait.
func BenchmarkFailover(b *testing.B) {
	p := startProcesses(b, 7)
	fs, data := p.node(p.dial()), pattern(1, 110_000)
	var longest time.Duration
	for i := range 1000 {
		if i == 500 {
			must(b, p.host().Kill())
		}
		began := time.Now()
		must(b, saveFile(b.Context(), fs, fmt.Sprint(i), data))
		longest = max(longest, time.Since(began))
	}
	b.ReportMetric(longest.Seconds(), "longest-s")
}

// BenchmarkManyWriters reports the peak memory of a mount that reads what 256 nodes have written.
func BenchmarkManyWriters(b *testing.B) {
	const writers, each = 256, 4
	p, data := startProcesses(b, 6), pattern(1, 2*mib)
	cell := p.dial()
	for i := range writers {
		fs := p.node(cell)
		for n := range each {
			must(b, saveFile(b.Context(), fs, fmt.Sprint(i, "-", n), data))
		}
	}
	dir := b.TempDir()
	out, err := exec.Command(*binary, "mount", "--cell", p.Cell, "-o", "json", "fs", dir).Output()
	must(b, err)
	defer exec.Command("fusermount3", "-u", dir).Run()
	began := time.Now()
	must(b, exec.Command("bash", "-c", `set -o pipefail; cd "$0"; ls | xargs -P 8 -n 16 cat > /dev/null`, dir).Run())
	b.ReportMetric(writers*each*2/time.Since(began).Seconds(), "MiB/s")
	status, err := os.ReadFile(fmt.Sprintf("/proc/%s/status", regexp.MustCompile(`"pid": (\d+)`).FindSubmatch(out)[1]))
	must(b, err)
	peak, err := strconv.ParseFloat(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]), 64)
	must(b, err)
	b.ReportMetric(peak/1024, "peak-MiB")
}
