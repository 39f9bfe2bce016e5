package archive

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"strake/client/filesys"
	"strake/ctl/bench/localcell"
)

var standbyMiB = flag.Int("standby-mib", 4096, "the size of the data that BenchmarkStandbyStep follows")

// deviceWrites returns the bytes that the chunk servers have written to their devices, with parity.
func (s *site) deviceWrites() (sum int64) {
	for _, server := range s.cell.Chunkds {
		_, line, _ := strings.Cut(string(s.readFile(fmt.Sprintf("/proc/%d/io", server.Pid()))), "\nwrite_bytes:")
		var written int64
		_, err := fmt.Sscan(line, &written)
		s.must(err)
		sum += written
	}
	return sum
}

// awaitArrival is like awaitStep, but waits for as long as a large copy takes.
func (s *site) awaitArrival(name, step string) {
	for ; ; time.Sleep(200 * time.Millisecond) {
		r := replicasIn(s.run("standby ls -o json"))[name]
		if r.Problem != "" {
			s.Fatal(r.Problem)
		}
		if r.Step == step {
			return
		}
	}
}

func (s *site) createStandby() {
	s.run("standby create * --from " + store + " --s3-credentials " + s.credentials + " --every 1h")
}

// A content writes pieces of the volume or file system v.
type content struct {
	write func(data []byte, offset int64)
	close func()
}

func (s *site) volumeContent() content {
	vol := s.open("v", true)
	return content{close: func() { s.must(vol.Close()) }, write: func(data []byte, offset int64) {
		_, err := vol.WriteAt(data, offset)
		s.must(err)
	}}
}

// filesContent keeps each MiB in a file of its own.
func (s *site) filesContent() content {
	ctx := s.Context()
	cell, err := s.cell.Dial(ctx)
	s.must(err)
	fs, err := filesys.Open(ctx, cell, "v", filesys.Options{})
	s.must(err)
	return content{close: func() { s.must(errors.Join(fs.Close(ctx), cell.Close())) }, write: func(data []byte, offset int64) {
		file, err := fs.OpenFile(ctx, fmt.Sprint("file-", offset>>20), os.O_CREATE|os.O_WRONLY, 0o644)
		s.must(err)
		_, err = file.WriteAt(ctx, data, offset%(1<<20))
		s.must(errors.Join(err, file.Close(ctx)))
	}}
}

// BenchmarkStandbyStep changes one percent of the 4 KiB blocks at random, and counts what the next step downloads and writes.
func BenchmarkStandbyStep(b *testing.B) {
	size := int64(*standbyMiB) << 20
	for _, kind := range []struct {
		name, create string
		open         func(*site) content
	}{
		{"volume", fmt.Sprint("volume create v --size ", size), (*site).volumeContent},
		{"files", fmt.Sprint("fs create v --size ", 2*size), (*site).filesContent},
	} {
		b.Run(kind.name, func(b *testing.B) {
			first := newSite(b, localcell.Options{})
			second := first.newNeighbor(localcell.Options{})
			first.run(kind.create)
			source, data := rand.NewChaCha8([32]byte{}), make([]byte, 1<<20)
			c := kind.open(first)
			for offset := int64(0); offset < size; offset += int64(len(data)) {
				_, _ = source.Read(data) // never fails
				c.write(data, offset)
			}
			c.close()
			first.run("snapshot create v@1")
			first.run("archive create v@1 " + store)
			second.createStandby()
			second.awaitArrival("v", "1")

			c = kind.open(first)
			for _, block := range rand.Perm(int(size / blockBytes))[:size/blockBytes/100] {
				_, _ = source.Read(data[:blockBytes])
				c.write(data[:blockBytes], int64(block)*blockBytes)
			}
			c.close()
			first.run("snapshot create v@2")
			first.run("archive create v@2 " + store)
			downloaded, written, begun := second.proxy.Received.Load(), second.deviceWrites(), time.Now()
			second.createStandby()
			second.awaitArrival("v", "2")
			b.ReportMetric(time.Since(begun).Seconds(), "step-s")
			b.ReportMetric(float64(second.proxy.Received.Load()-downloaded)*100/float64(size), "downloaded-%")
			b.ReportMetric(float64(second.deviceWrites()-written)*100/float64(size), "written-%")
		})
	}
}

// BenchmarkStandbyPromotion times the command for 100 volumes.
func BenchmarkStandbyPromotion(b *testing.B) {
	const volumes = 100
	first := newSite(b, localcell.Options{})
	second := first.newNeighbor(localcell.Options{Meta: 3})
	for i := range volumes {
		name := fmt.Sprintf("v%d@1", i)
		first.snapshot(name, random(byte(i), 1<<20))
		first.run("archive create " + name + " " + store)
	}
	second.createStandby()
	for i := range volumes {
		second.awaitArrival(fmt.Sprint("v", i), "1")
	}
	begun := time.Now()
	second.run("standby promote *")
	b.ReportMetric(time.Since(begun).Seconds(), "promotion-s")
}
