package profile

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"strake/client/stats"
)

const (
	manyRequests = 10_000_000
	memoryLimit  = 256 * mib
)

// BenchmarkTenMillionRequests profiles random reads of 4 KiB in 16 TiB, which is the most work
// for the working set, at depth 32. It fails if the process's peak memory exceeds 256 MiB.
func BenchmarkTenMillionRequests(b *testing.B) {
	for _, format := range []string{"strake", "fio", "blkparse"} {
		b.Run(format, func(b *testing.B) {
			f, err := os.Create(filepath.Join(b.TempDir(), "trace"))
			must(b, err)
			defer f.Close()
			must(b, writeManyRequests(f, format))
			debug.FreeOSMemory()
			must(b, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // resets the peak
			for b.Loop() {
				p, err := analyze(io.NewSectionReader(f, 0, 1<<62))
				if err != nil || p.Requests != manyRequests {
					b.Fatalf("%+v, %v", p, err)
				}
			}
			self, err := procfs.Self()
			must(b, err)
			status, err := self.NewStatus()
			must(b, err)
			if b.ReportMetric(float64(status.VmHWM)/mib, "peak-MiB"); status.VmHWM > memoryLimit {
				b.Errorf("the peak is %d MiB", status.VmHWM/mib)
			}
		})
	}
}

func writeManyRequests(to io.Writer, format string) error {
	const depth = 32
	w, random := bufio.NewWriter(to), rand.New(rand.NewPCG(1, 2))
	var recorder stats.Recorder
	switch format {
	case "strake":
		recorder.Trace = stats.NewTrace(w)
	case "fio":
		w.WriteString("fio version 3 iolog\n")
	}
	var offsets [depth]int64
	var starts [depth]time.Time
	for i := range manyRequests {
		older, offset := offsets[i%depth], random.Int64N(1<<32)*4096
		switch offsets[i%depth] = offset; format {
		case "strake":
			starts[i%depth] = time.Now()
			recorder.EndTrace(0, stats.Read, offset, 4096, starts[max(0, i-random.IntN(depth))%depth], nil)
		case "fio":
			fmt.Fprintf(w, "%d /dev/nvme0n1 read %d 4096\n", 10*i, offset)
		case "blkparse":
			const event = "259,0 0 %d %d.%06d000 7 %c R %d + 8 [0]\n"
			fmt.Fprintf(w, event+event, 2*i, i/1e5, i%1e5*10, 'C', older/512, 2*i+1, i/1e5, i%1e5*10, 'Q', offset/512)
		}
	}
	if recorder.Trace != nil {
		if err := recorder.Trace.Close(); err != nil {
			return err
		}
	}
	return w.Flush()
}
