package archive

import (
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/ctl/bench/localcell"
)

var benchMiB = flag.Int("mib", 1024, "the data of each benchmark")

const piece = 8 << 20

// BenchmarkTransfers runs each command once, and compares its rate with that of the slower of the
// S3 server and the cell alone. On the machine's own disk all of them compete for its processors.
// On emulated devices the cell is the limit.
func BenchmarkTransfers(b *testing.B) {
	for name, args := range map[string][]string{"local": nil, "emulated": {"--emulate-device", "read=30MiB,write=30MiB,iops=20000,latency=100us"}} {
		b.Run(name, func(b *testing.B) {
			s := newSite(b, localcell.Options{ChunkdArgs: args})
			s.endpoint = s.server.Endpoint
			limit := s.measureAlone()
			s.measure("dataset-import", "dataset import d@v1 s3://bucket/in", min(limit.get, limit.write))
			s.eventually("tag ls d", func(out string) bool { return !strings.Contains(out, "not ready") })
			s.measure("archive", "archive create alone@1 "+store, min(limit.put, limit.read))
			key := filepath.Join(b.TempDir(), "key")
			s.run("archive keygen " + key)
			s.measure("archive-plain", "archive create alone@1 "+store+"-plain --uncompressed", min(limit.put, limit.read))
			s.measure("archive-encrypted", "archive create alone@1 "+store+"-encrypted --encryption-key "+key, min(limit.put, limit.read))
			s.measure("restore", "archive restore alone@1 "+store+" --as copy", min(limit.get, limit.write))
		})
	}
}

// rates are in MiB/s.
type rates struct{ put, get, write, read float64 }

// rate moves the benchmark's data in pieces, 16 at a time.
func (s *site) rate(name string, move func(i int, buf []byte) error, finish func() error) float64 {
	bufs := make([][]byte, 16)
	for i := range bufs {
		bufs[i] = random(byte(i), piece)
	}
	var group errgroup.Group
	begun := time.Now()
	for first, buf := range bufs {
		group.Go(func() (err error) {
			for i := first; i < *benchMiB<<20/piece && err == nil; i += len(bufs) {
				copy(buf, fmt.Sprint(i)) // no two chunks are the same
				err = move(i, buf)
			}
			return err
		})
	}
	if s.must(group.Wait()); finish != nil {
		s.must(finish())
	}
	rate := float64(*benchMiB) / time.Since(begun).Seconds()
	s.TB.(*testing.B).ReportMetric(rate, name+"-MiB/s")
	return rate
}

func (s *site) measureAlone() (r rates) {
	ctx, key := s.Context(), func(i int) string { return fmt.Sprint("in/", i) }
	r.put = s.rate("s3-put", func(i int, buf []byte) error { return s.bucket.Put(ctx, key(i), buf) }, nil)
	r.get = s.rate("s3-get", func(i int, buf []byte) error {
		return s.bucket.Get(ctx, key(i), 0, 0, func(body io.Reader) error { _, err := io.ReadFull(body, buf); return err })
	}, nil)
	s.run(fmt.Sprintf("volume create alone --size %dMiB", *benchMiB))
	vol := s.open("alone", true)
	r.write = s.rate("cell-write", func(i int, buf []byte) error { _, err := vol.WriteAt(buf, int64(i)*piece); return err }, vol.Close)
	s.run("snapshot create alone@1")
	vol = s.open("alone@1", false)
	r.read = s.rate("cell-read", func(i int, buf []byte) error { _, err := vol.ReadAt(buf, int64(i)*piece); return err }, vol.Close)
	return r
}

func (s *site) open(name string, write bool) *client.Volume {
	cell, err := s.cell.Dial(s.Context())
	s.must(err)
	s.Cleanup(func() { cell.Close() })
	vol, err := cell.Open(s.Context(), name, client.OpenOptions{Write: write})
	s.must(err)
	return vol
}

// measure runs a command, and reports its rate as a share of the limit, its CPU time and its memory.
func (s *site) measure(name, line string, limit float64) {
	cmd, begun := s.command(line), time.Now()
	cmd.Stderr = os.Stderr
	s.must(cmd.Start())
	peak := make(chan float64)
	go func() { peak <- peakMiB(cmd.Process.Pid) }()
	s.must(cmd.Wait())
	b := s.TB.(*testing.B)
	b.ReportMetric(float64(*benchMiB)/time.Since(begun).Seconds()/limit, name+"-ratio")
	b.ReportMetric((cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()).Seconds()*1024/float64(*benchMiB), name+"-cpu-s/GiB")
	b.ReportMetric(<-peak, name+"-peak-MiB")
}

// peakMiB follows a process to its end. Its rusage would include the memory of this one.
func peakMiB(pid int) (peak float64) {
	for ; ; time.Sleep(20 * time.Millisecond) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		_, line, running := strings.Cut(string(status), "VmHWM:")
		if !running {
			return peak / 1024
		}
		_, _ = fmt.Sscan(line, &peak)
	}
}

// BenchmarkIncremental changes one percent of the blocks at random, and counts the bodies of the
// next archive's requests and replies.
func BenchmarkIncremental(b *testing.B) {
	s := newSite(b, localcell.Options{})
	size := min(*benchMiB, 256) << 20
	s.snapshot("v@1", random(1, size))
	s.run("archive create v@1 " + store)
	vol, changed := s.open("v", true), random(2, 4096)
	for _, block := range rand.Perm(size / 4096)[:size/4096/100] {
		vol.WriteAsync(changed, int64(block)*4096)
	}
	s.must(vol.Close())
	s.run("snapshot create v@2")
	sent, received := s.proxy.Sent.Load(), s.proxy.Received.Load()
	s.run("archive create v@2 " + store)
	b.ReportMetric(float64(s.proxy.Sent.Load()-sent)*100/float64(size), "sent-%")
	b.ReportMetric(float64(s.proxy.Received.Load()-received)*100/float64(size), "received-%")
}
