package scale

import (
	"fmt"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"strake/proto/pb"
)

// cost returns the mean CPU time of n calls that are spread over a second.
func (l *leader) cost(n int, call func(i int) error) time.Duration {
	var sum time.Duration
	for i := range n {
		var err error
		sum += threadCPU(func() { err = call(i) })
		must(l.t, err)
		time.Sleep(time.Second / time.Duration(n))
	}
	return sum / time.Duration(n)
}

// clientCalls measures the calls with which a job starts.
func (l *leader) clientCalls() {
	ctx, n := l.t.Context(), l.clients/10
	create := l.cost(n, func(i int) error {
		_, err := l.server.CreateVolume(ctx, &pb.CreateVolumeRequest{Command: l.writers[i].rnd.Uint64(), Name: fmt.Sprint("scratch-", i), SizeBytes: 1 << 30})
		return err
	})
	lookUp := l.cost(n, func(i int) error {
		_, err := l.server.GetVolume(ctx, &pb.GetVolumeRequest{Name: volumeName(i)})
		return err
	})
	open := l.cost(n, func(i int) error {
		_, err := l.server.OpenVolume(ctx, &pb.OpenVolumeRequest{Name: fmt.Sprint("scratch-", i)})
		return err
	})
	l.report.note("create, look up and open a volume", "%.2f, %.2f and %.2f ms of CPU", milliseconds(create), milliseconds(lookUp), milliseconds(open))
}

// operatorCalls measures the calls that monitoring repeats, while a server is down.
func (l *leader) operatorCalls() {
	ctx, metrics := l.t.Context(), prometheus.NewRegistry()
	metrics.MustRegister(l.server.Figures())
	cost := func(call func() (any, error)) time.Duration {
		time.Sleep(time.Second) // so that nothing is cached
		synctest.Wait()
		began := processCPU() // these calls start goroutines
		_, err := call()
		must(l.t, err)
		return processCPU() - began
	}
	status := func() (any, error) { return l.server.Status(ctx, &pb.StatusRequest{}) }
	survey := cost(status) // the first call after a change starts a survey of all segments
	again := cost(status)
	servers := cost(func() (any, error) { return l.server.ListServers(ctx, &pb.ListServersRequest{}) })
	scrape := cost(func() (any, error) { return metrics.Gather() })
	l.report.note("status, server list and metrics with a server down", "%.0f, %.0f and %.0f ms of CPU", milliseconds(again), milliseconds(servers), milliseconds(scrape))
	l.report.note("their survey in the background", "%.1f s of CPU", (survey - again).Seconds())
}
