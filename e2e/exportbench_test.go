package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
)

const (
	benchBytes = 256 << 20
	benchTime  = 2 * time.Second
)

// fioReads returns the reads per second of one fio run.
func fioReads(b *testing.B, args ...string) float64 {
	out := tool(b, "fio", append([]string{"--name=b", "--output-format=json", "--time_based",
		fmt.Sprint("--runtime=", benchTime.Seconds()), fmt.Sprint("--size=", benchBytes)}, args...)...)
	var r struct {
		Jobs []struct{ Read struct{ IOPS float64 } }
	}
	if err := json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &r); err != nil {
		b.Fatal(err)
	}
	return r.Jobs[0].Read.IOPS
}

func fioFill(b *testing.B, args ...string) {
	tool(b, "fio", append([]string{"--name=fill", "--rw=write", "--bs=1M", "--end_fsync=1", fmt.Sprint("--size=", benchBytes)}, args...)...)
}

// nbdkit starts nbdkit on loopback, by socket activation, and returns its URI.
func nbdkit(b *testing.B, args ...string) string {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	socket, err := l.File()
	if err != nil {
		b.Fatal(err)
	}
	defer socket.Close()
	cmd := exec.CommandContext(b.Context(), "sh", append([]string{"-c", `LISTEN_PID=$$ LISTEN_FDS=1 exec nbdkit "$@"`, "sh"}, args...)...)
	cmd.ExtraFiles = []*os.File{socket}
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { cmd.Wait() })
	return "nbd://" + l.Addr().String()
}

// BenchmarkExportNBD compares reads with those through nbdkit's proxy to nbdkit's
// memory, which take as many hops. Run it with -benchtime 1x.
func BenchmarkExportNBD(b *testing.B) {
	needTools(b, "fio", "nbdkit")
	c := testcell.New(b, localcell.Options{Binary: binary(b)})
	strakeExits(b, c, 0, "volume", "create", "v", "--size", fmt.Sprint(benchBytes))
	_, uris := serveNBD(b, c, "127.0.0.1:0", "v")
	ours, theirs := "--uri="+uris[0], "--uri="+nbdkit(b, "nbd", "uri="+nbdkit(b, "memory", fmt.Sprint(benchBytes)))
	fioFill(b, "--ioengine=nbd", ours)
	fioFill(b, "--ioengine=nbd", theirs)
	for _, load := range [][3]string{{"read", "1M", "16"}, {"randread", "4k", "1"}, {"randread", "4k", "32"}} {
		b.Run(load[0]+"-"+load[1]+"-qd"+load[2], func(b *testing.B) {
			run := func(uri string) float64 {
				return fioReads(b, "--ioengine=nbd", uri, "--rw="+load[0], "--bs="+load[1], "--iodepth="+load[2])
			}
			got := run(ours)
			b.ReportMetric(got, "reads/s")
			b.ReportMetric(got/run(theirs), "of-nbdkit")
		})
	}
}

// BenchmarkExportLoop compares 1 MiB reads at depth 8 with those of the Go client.
func BenchmarkExportLoop(b *testing.B) {
	needLoopDriver(b)
	needTools(b, "fio")
	c := testcell.New(b, localcell.Options{Binary: binary(b)})
	at := attached(b, c, fmt.Sprint(benchBytes))
	fioFill(b, "--direct=1", "--filename="+at.Device)
	got := fioReads(b, "--direct=1", "--filename="+at.Device, "--ioengine=libaio", "--rw=read", "--bs=1M", "--iodepth=8")
	cell, err := c.Dial(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	defer cell.Close()
	v, err := cell.Open(b.Context(), at.Name, client.OpenOptions{})
	if err != nil {
		b.Fatal(err)
	}
	var reads atomic.Int64
	var readers sync.WaitGroup
	end := time.Now().Add(benchTime)
	for range 8 {
		readers.Go(func() {
			for p := make([]byte, 1<<20); time.Now().Before(end); {
				if _, err := v.ReadAt(p, reads.Add(1)<<20%benchBytes); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	readers.Wait()
	b.ReportMetric(got, "MiB/s")
	b.ReportMetric(got*benchTime.Seconds()/float64(reads.Load()), "of-client")
}

// BenchmarkExportIdle reports the resident memory of a server with 1,000 writable exports.
func BenchmarkExportIdle(b *testing.B) {
	c := testcell.New(b, localcell.Options{Binary: binary(b), Chunkds: 2})
	cell, err := c.Dial(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	defer cell.Close()
	names := make([]string, 1000)
	for i := range names {
		names[i] = fmt.Sprint("v", i)
		if _, err := cell.CreateVolume(b.Context(), names[i], client.VolumeOptions{Size: 1 << 20}); err != nil {
			b.Fatal(err)
		}
	}
	server, _ := serveNBD(b, c, "127.0.0.1:0", names...)
	statm, err := os.ReadFile(filepath.Join("/proc", fmt.Sprint(server.Pid()), "statm"))
	var size, resident int
	if _, scanErr := fmt.Sscan(string(statm), &size, &resident); err != nil || scanErr != nil {
		b.Fatal(err, scanErr)
	}
	b.ReportMetric(float64(resident*os.Getpagesize())/(1<<20), "MiB")
}
