package e2e

import (
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
)

// BenchmarkGeometryChange writes 2 GiB as 1+1, and changes that volume to 4+2 while it is closed.
// It compares the change with sequential writes to a new volume of 4+2.
func BenchmarkGeometryChange(b *testing.B) {
	const size, piece = 2 << 30, 4 << 20
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	ctx, data := b.Context(), make([]byte, piece)
	rand.Read(data)
	cell, err := testcell.New(b, localcell.Options{Binary: binary(b)}).Dial(ctx)
	must(err)
	defer cell.Close()
	fill := func(name string, k, m int) time.Duration {
		_, err := cell.CreateVolume(ctx, name, client.VolumeOptions{Size: size, K: k, M: m})
		must(err)
		v, err := cell.Open(ctx, name, client.OpenOptions{Write: true})
		must(err)
		began, writes := time.Now(), []*client.Completion{}
		for at := int64(0); at < size; at += piece {
			if writes = append(writes, v.WriteAsync(data, at)); len(writes) > 8 {
				must(writes[len(writes)-9].Wait(ctx))
			}
		}
		must(errors.Join(v.Flush(ctx), v.Close()))
		return time.Since(began)
	}
	written := func() (bytes uint64) {
		servers, err := cell.Figures(ctx)
		must(err)
		for _, s := range servers {
			for _, class := range s.Classes {
				bytes += class.WroteBytes
			}
		}
		return bytes
	}
	sequential := fill("wide", 4, 2)
	fill("narrow", 1, 1)
	before, began := written(), time.Now()
	_, err = cell.SetGeometry(ctx, "narrow", client.GeometryOptions{K: 4, M: 2})
	must(err)
	for left := uint64(1); left > 0; time.Sleep(50 * time.Millisecond) {
		v, err := cell.Volume(ctx, "narrow")
		must(err)
		left = v.ReshapeBytes
	}
	b.ReportMetric(size/sequential.Seconds()/(1<<20), "write-MiB/s")
	b.ReportMetric(sequential.Seconds()/time.Since(began).Seconds(), "of-write-rate")
	b.ReportMetric(float64(written()-before)/(1.5*size), "times-written")
}
