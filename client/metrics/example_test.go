package metrics_test

import (
	"context"
	"fmt"
	"log"

	"github.com/prometheus/client_golang/prometheus"

	"strake/client"
	"strake/client/metrics"
	"strake/e2e/examplecell"
)

// Add a client's metrics to a Prometheus registry.
func Example() {
	address, stop := examplecell.Start()
	defer stop()
	ctx := context.Background()

	meter := &client.Meter{}
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.NewCollector(meter))

	cell, err := client.Dial(ctx, client.Config{Addresses: address, Meter: meter})
	if err != nil {
		log.Panic(err)
	}
	defer cell.Close()
	if _, err := cell.CreateVolume(ctx, "train", client.VolumeOptions{Size: 1 << 30}); err != nil {
		log.Panic(err)
	}
	vol, err := cell.Open(ctx, "train", client.OpenOptions{})
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	if _, err := vol.ReadAt(make([]byte, 4096), 0); err != nil {
		log.Panic(err)
	}

	families, err := registry.Gather() // A server passes the registry to promhttp.HandlerFor instead.
	if err != nil {
		log.Panic(err)
	}
	var total float64
	for _, family := range families {
		if family.GetName() == "strake_client_bytes_total" {
			for _, series := range family.GetMetric() {
				total += series.GetCounter().GetValue()
			}
		}
	}
	fmt.Println(total, "bytes")
	// Output: 4096 bytes
}
