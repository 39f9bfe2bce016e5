package checkpoint_test

import (
	"context"
	"fmt"
	"log"

	"strake/client"
	"strake/client/checkpoint"
	"strake/e2e/examplecell"
)

// Save a checkpoint from two ranks, and load one rank's part of the latest checkpoint.
func Example() {
	cell, stop := examplecell.Dial() // In a program, use client.LoadConfig and client.Dial.
	defer stop()
	ctx := context.Background()

	// The coordinator begins the save, and sends its ID to the ranks.
	save, err := checkpoint.Begin(ctx, cell, "llama", 100)
	if err != nil {
		log.Panic(err)
	}
	defer save.Close(ctx)

	// Each rank writes its part. In a real job they do so in parallel, on their own machines.
	var sizes []int64
	for rank, part := range []string{"first layers", "last layers"} {
		size := int64(len(part))
		name, err := checkpoint.CreateRankVolume(ctx, cell, save.ID(), rank, size)
		if err != nil {
			log.Panic(err)
		}
		vol, err := cell.Open(ctx, name, client.OpenOptions{Write: true})
		if err != nil {
			log.Panic(err)
		}
		if _, err := vol.WriteAt([]byte(part), 0); err != nil {
			log.Panic(err)
		}
		if err := vol.Close(); err != nil {
			log.Panic(err)
		}
		sizes = append(sizes, size)
	}

	// The coordinator publishes all parts at once.
	if _, err := save.Commit(ctx, sizes, nil); err != nil {
		log.Panic(err)
	}

	latest, err := checkpoint.Open(ctx, cell, "llama", checkpoint.Latest)
	if err != nil {
		log.Panic(err)
	}
	defer latest.Close()
	vol, err := cell.OpenSnapshot(ctx, latest.Ranks[1].Snapshot)
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	part := make([]byte, latest.Ranks[1].Bytes)
	if _, err := vol.ReadAt(part, 0); err != nil {
		log.Panic(err)
	}
	fmt.Printf("step %d: %s\n", latest.Step, part)
	// Output: step 100: last layers
}
