package inprocess

import (
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/internal/identity"
)

// BenchmarkTLS compares reads over loopback TCP in three cells: without TLS, with it, and on a
// trusted fabric. The cells take turns, so that other load on the machine affects them alike.
// It reports the median turn: the CPU time of client and servers together, and the time of a read.
func BenchmarkTLS(b *testing.B) {
	const size = 64 * mib
	names := []string{"plain", "tls", "trusted"}
	var volumes []*client.Volume
	for _, o := range []Options{{}, {TLS: true}, {TLS: true, TrustedFabric: true}} {
		o.Direct, o.Timing, o.ShardLength = true, patient, size
		c := Start(b, o)
		sure(c.Dial().CreateVolume(b.Context(), "a/v", client.VolumeOptions{Size: size, K: 4, M: 2}))
		cell := c.DialAs(c.PolicyOf(identity.Client, "c", "a"))
		v := sure(cell.Open(b.Context(), "a/v", writing))
		sure(v.WriteDurable(b.Context(), pattern(1, size), 0))
		if err := v.Close(); err != nil {
			b.Fatal(err)
		}
		volumes = append(volumes, sure(cell.Open(b.Context(), "a/v", client.OpenOptions{})))
	}
	b.Run("seqread-4m", func(b *testing.B) {
		buf := make([]byte, 4*mib)
		cpu, _ := takeTurns(b, volumes, size/len(buf), func(v *client.Volume, i int) { sure(v.ReadAt(buf, int64(i*len(buf)))) })
		for i, name := range names {
			b.ReportMetric(cpu[i].Seconds()*float64(1<<30/len(buf)), name+"-cpu-s/GiB")
		}
	})
	b.Run("randread-4k", func(b *testing.B) {
		buf := make([]byte, block)
		cpu, wall := takeTurns(b, volumes, 500, func(v *client.Volume, _ int) { sure(v.ReadAt(buf, rand.Int64N(size/block)*block)) })
		for i, name := range names {
			b.ReportMetric(cpu[i].Seconds()*1e6, name+"-cpu-us")
			b.ReportMetric(wall[i].Seconds()*1e6, name+"-us")
		}
	})
}

// takeTurns reads n times from each volume in turn, and returns the median cost of a read.
func takeTurns(b *testing.B, volumes []*client.Volume, n int, read func(*client.Volume, int)) (cpu, wall []time.Duration) {
	cpus, walls := make([][]time.Duration, len(volumes)), make([][]time.Duration, len(volumes))
	for b.Loop() {
		for _, at := range rand.Perm(len(volumes)) {
			used, begun := processTime(), time.Now()
			for i := range n {
				read(volumes[at], i)
			}
			cpus[at], walls[at] = append(cpus[at], processTime()-used), append(walls[at], time.Since(begun))
		}
	}
	median := func(list []time.Duration) time.Duration { return slices.Sorted(slices.Values(list))[len(list)/2] }
	for at := range volumes {
		cpu, wall = append(cpu, median(cpus[at])/time.Duration(n)), append(wall, median(walls[at])/time.Duration(n))
	}
	return cpu, wall
}

func processTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // the arguments are valid
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
