package rdma_test

import (
	"cmp"
	"encoding/binary"
	"io"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/internal/skiptest"
)

// BenchmarkCost counts what one MiB costs both ends together, in writes of 128 KiB. It counts the whole
// machine's system calls, so it is for an idle one. TestRDMATransport in e2e/guest runs it.
func BenchmarkCost(b *testing.B) {
	if *device == "" {
		skiptest.RunBy(b, "test-kernel")
	}
	from, to, _ := connect(b)
	near, far := tcpPair(b)
	b.Run("RDMA", func(b *testing.B) { cost(b, from, to) })
	b.Run("TCP", func(b *testing.B) { cost(b, near, far) })
}

func cost(b *testing.B, from, to net.Conn) {
	const piece, perMiB = 128 << 10, 8
	calls, out, in := systemCalls(b), make([]byte, piece), make([]byte, piece)
	sends := func() int {
		return number(b, "/sys/class/infiniband/"+*device+"/ports/1/hw_counters/rdma_sends")
	}
	sendsBefore := sends()
	go func() {
		for range b.N * perMiB {
			from.Write(out)
		}
	}()
	for range b.N * perMiB {
		_, err := io.ReadFull(to, in)
		must(b, err)
	}
	b.ReportMetric(float64(calls())/float64(b.N), "syscalls/MiB")
	b.ReportMetric(float64(sends()-sendsBefore)/float64(b.N), "sends/MiB") // each uses one receive too
	b.ReportMetric(0, "ns/op")
}

func number(b *testing.B, path string) int {
	text, err := os.ReadFile(path)
	n, bad := strconv.Atoi(strings.TrimSpace(string(text)))
	must(b, cmp.Or(err, bad))
	return n
}

// systemCalls starts counting on all processors, and returns the function that reads the sum.
func systemCalls(b *testing.B) func() uint64 {
	attr := unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Config: uint64(number(b, "/sys/kernel/tracing/events/raw_syscalls/sys_enter/id"))}
	attr.Size = uint32(unsafe.Sizeof(attr))
	var counters []*os.File
	for cpu := range runtime.NumCPU() {
		fd, err := unix.PerfEventOpen(&attr, -1, cpu, -1, unix.PERF_FLAG_FD_CLOEXEC)
		must(b, err)
		counter := os.NewFile(uintptr(fd), "counter")
		b.Cleanup(func() { counter.Close() })
		counters = append(counters, counter)
	}
	return func() (sum uint64) {
		for _, counter := range counters {
			var n uint64
			must(b, binary.Read(counter, binary.NativeEndian, &n))
			sum += n
		}
		return sum
	}
}
