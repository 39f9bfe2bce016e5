package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"

	"strake/client"
	"strake/e2e/examplecell"
)

// Connect to a cell, create a volume, write to it and read the data back.
func Example() {
	address, stop := examplecell.Start() // such as "127.0.0.1:7400"
	defer stop()
	ctx := context.Background()

	cell, err := client.Dial(ctx, client.Config{Addresses: address})
	if err != nil {
		log.Panic(err)
	}
	defer cell.Close()
	if _, err := cell.CreateVolume(ctx, "demo", client.VolumeOptions{Size: 1 << 30}); err != nil {
		log.Panic(err)
	}
	vol, err := cell.Open(ctx, "demo", client.OpenOptions{Write: true})
	if err != nil {
		log.Panic(err)
	}
	if _, err := vol.WriteAt([]byte("hello"), 0); err != nil {
		log.Panic(err)
	}
	p := make([]byte, 5)
	if _, err := vol.ReadAt(p, 0); err != nil {
		log.Panic(err)
	}
	if err := vol.Close(); err != nil { // Close flushes, so check its error
		log.Panic(err)
	}
	fmt.Printf("%s\n", p)
	// Output: hello
}

// Connect to the cell that the strake command would use on this machine.
func ExampleLoadConfig() {
	ctx := context.Background()
	cfg, err := client.LoadConfig(ctx)
	if err != nil {
		log.Panic(err)
	}
	cfg.WaitForServers = true // A program may change any setting.
	cell, err := client.Dial(ctx, cfg)
	if err != nil {
		log.Panic(err, "\n", client.HintOf(err))
	}
	defer cell.Close()
	fmt.Println("connected to", cfg.Addresses)
}

// A volume has one writer at a time and any number of readers.
func ExampleCell_Open() {
	cell, stop := cellWithVolume()
	defer stop()
	ctx := context.Background()

	writer, err := cell.Open(ctx, "train", client.OpenOptions{Write: true})
	if err != nil {
		log.Panic(err)
	}
	defer writer.Close()
	reader, err := cell.Open(ctx, "train", client.OpenOptions{})
	if err != nil {
		log.Panic(err)
	}
	defer reader.Close()
	_, err = reader.WriteAt([]byte("x"), 0)
	fmt.Println(reader.Size(), errors.Is(err, client.ErrReadOnly))
	// Output: 1073741824 true
}

// A Volume is an io.ReaderAt. Bytes that were never written read as zeros.
func ExampleVolume_ReadAt() {
	cell, stop := cellWithVolume()
	defer stop()
	writeText(cell, "train", "sample")

	vol, err := cell.Open(context.Background(), "train", client.OpenOptions{})
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	data, err := io.ReadAll(io.NewSectionReader(vol, 0, 8))
	if err != nil {
		log.Panic(err)
	}
	fmt.Printf("%q\n", data)
	// Output: "sample\x00\x00"
}

// One call reads many ranges, in any order and with any alignment.
func ExampleVolume_ReadBatch() {
	cell, stop := cellWithVolume()
	defer stop()
	ctx := context.Background()
	writeText(cell, "train", "cat,dog,bird")

	vol, err := cell.Open(ctx, "train", client.OpenOptions{})
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	batch := []client.Range{
		{Offset: 8, Buf: make([]byte, 4)},
		{Offset: 0, Buf: make([]byte, 3)},
	}
	if err := vol.ReadBatch(ctx, batch); err != nil {
		log.Panic(err)
	}
	fmt.Printf("%s %s\n", batch[0].Buf, batch[1].Buf)
	// Output: bird cat
}

// Writes need no alignment. They are durable once Flush returns.
func ExampleVolume_WriteAt() {
	cell, stop := cellWithVolume()
	defer stop()
	ctx := context.Background()

	vol, err := cell.Open(ctx, "train", client.OpenOptions{Write: true})
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	n, err := vol.WriteAt([]byte("checkpoint"), 4090)
	if err != nil {
		log.Panic(err)
	}
	if err := vol.Flush(ctx); err != nil {
		log.Panic(err)
	}
	fmt.Println(n, "bytes are durable")
	// Output: 10 bytes are durable
}

// A snapshot keeps the contents that the volume had when it was taken.
func ExampleCell_CreateSnapshots() {
	cell, stop := cellWithVolume()
	defer stop()

	writeText(cell, "train", "old")
	if _, err := cell.CreateSnapshots(context.Background(), "train@monday"); err != nil {
		log.Panic(err)
	}
	writeText(cell, "train", "new")
	fmt.Println(readText(cell, "train@monday", 3), readText(cell, "train", 3))
	// Output: old new
}

// A clone starts with a snapshot's contents. Writing to it changes only the clone.
func ExampleCell_CloneVolume() {
	cell, stop := cellWithVolume()
	defer stop()
	ctx := context.Background()
	writeText(cell, "train", "base model")

	if _, err := cell.CreateSnapshots(ctx, "train@v1"); err != nil {
		log.Panic(err)
	}
	if _, err := cell.CloneVolume(ctx, "train@v1", "trial"); err != nil {
		log.Panic(err)
	}
	writeText(cell, "trial", "test")
	fmt.Println(readText(cell, "train", 10))
	fmt.Println(readText(cell, "trial", 10))
	// Output:
	// base model
	// test model
}

// Add a rate-limited QoS class, open a volume in it, and issue one urgent read
// in another class.
func ExampleCell_AddClass() {
	cell, stop := cellWithVolume()
	defer stop()
	ctx := context.Background()

	class, err := cell.AddClass(ctx, client.Class{Name: "batch", Weight: 1, Limit: client.Rate{Bytes: 100 << 20}})
	if err != nil {
		log.Panic(err)
	}
	vol, err := cell.Open(ctx, "train", client.OpenOptions{Class: class.Name})
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	n, err := vol.ReadIn(ctx, "inference", make([]byte, 4096), 0)
	if err != nil {
		log.Panic(err)
	}
	fmt.Println(class.Name, class.Limit.Bytes>>20, "MiB/s; read", n, "bytes")
	// Output: batch 100 MiB/s; read 4096 bytes
}

// errors.Is tests for one kind. errors.As gives the kind and the hint.
func ExampleError() {
	cell, stop := cellWithVolume()
	defer stop()

	_, err := cell.Open(context.Background(), "missing", client.OpenOptions{})
	fmt.Println(errors.Is(err, client.ErrNotFound))
	var e *client.Error
	if errors.As(err, &e) {
		fmt.Println("kind:", e.Kind)
		fmt.Println("has a hint:", e.Hint != "")
	}
	// Output:
	// true
	// kind: not-found
	// has a hint: true
}
