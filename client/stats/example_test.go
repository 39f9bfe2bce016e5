package stats_test

import (
	"context"
	"fmt"
	"log"

	"strake/client"
	"strake/client/stats"
	"strake/e2e/examplecell"
)

// Count a client's reads by volume and class.
func Example() {
	address, stop := examplecell.Start()
	defer stop()
	ctx := context.Background()

	meter := &stats.Meter{}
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

	for _, u := range meter.Usage() {
		if u.Reads.Done > 0 {
			fmt.Printf("%s, class %s: %d bytes read\n", u.Volume, u.Class, u.Reads.Bytes)
		}
	}
	// Output: train, class training: 4096 bytes read
}
