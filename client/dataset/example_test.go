package dataset_test

import (
	"context"
	"fmt"
	"io/fs"
	"log"

	"strake/client/dataset"
	"strake/e2e/examplecell"
)

// Import a directory, and read a batch of its files by number, as a data loader does.
func Example() {
	cell, stop := examplecell.Dial() // In a program, use client.LoadConfig and client.Dial.
	defer stop()
	ctx := context.Background()
	if _, err := dataset.Import(ctx, cell, "pets@v1", dataset.ImportOptions{}, dataset.Path("testdata/pets")); err != nil {
		log.Panic(err)
	}
	vol, err := cell.OpenSnapshot(ctx, "pets@v1")
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	ds, err := dataset.Open(ctx, vol, dataset.Options{Name: "pets@v1"})
	if err != nil {
		log.Panic(err)
	}

	files, err := ds.Files(ctx, []int64{2, 0})
	if err != nil {
		log.Panic(err)
	}
	buffers := make([][]byte, len(files))
	for i, file := range files {
		buffers[i] = make([]byte, file.Size)
	}
	if err := ds.ReadFiles(ctx, files, buffers); err != nil {
		log.Panic(err)
	}
	for i, file := range files {
		fmt.Printf("%s: %s", file.Name, buffers[i])
	}
	// Output:
	// dogs/1.txt: woof
	// cats/1.txt: meow
}

func ExampleDataset_FS() {
	cell, stop := examplecell.Dial() // In a program, use client.LoadConfig and client.Dial.
	defer stop()
	ctx := context.Background()
	if _, err := dataset.Import(ctx, cell, "pets@v1", dataset.ImportOptions{}, dataset.Path("testdata/pets")); err != nil {
		log.Panic(err)
	}
	vol, err := cell.OpenSnapshot(ctx, "pets@v1")
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	ds, err := dataset.Open(ctx, vol, dataset.Options{Name: "pets@v1"})
	if err != nil {
		log.Panic(err)
	}

	err = fs.WalkDir(ds.FS(ctx), "cats", func(path string, _ fs.DirEntry, err error) error {
		fmt.Println(path)
		return err
	})
	if err != nil {
		log.Panic(err)
	}
	// Output:
	// cats
	// cats/1.txt
	// cats/2.txt
}

// Index the lines of text files, and read a batch of them by number.
func ExampleDataset_Samples() {
	cell, stop := examplecell.Dial() // In a program, use client.LoadConfig and client.Dial.
	defer stop()
	ctx := context.Background()
	if _, err := dataset.Import(ctx, cell, "pets@v1", dataset.ImportOptions{Index: true}, dataset.Path("testdata/pets")); err != nil {
		log.Panic(err)
	}
	vol, err := cell.OpenSnapshot(ctx, "pets@v1")
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	ds, err := dataset.Open(ctx, vol, dataset.Options{Name: "pets@v1"})
	if err != nil {
		log.Panic(err)
	}

	lines, err := ds.Samples(ctx, "**/*.txt")
	if err != nil {
		log.Panic(err)
	}
	batch, err := lines.Read(ctx, []int64{lines.Len() - 1, 0})
	if err != nil {
		log.Panic(err)
	}
	for _, sample := range batch {
		fmt.Printf("%s\n", sample.Line)
	}
	// Output:
	// woof
	// meow
}
