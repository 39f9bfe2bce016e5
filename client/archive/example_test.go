package archive_test

import (
	"context"
	"fmt"
	"log"
	"testing"

	"strake/client/archive"
	"strake/client/dataset"
	"strake/e2e/examplecell"
)

// This example archives the dataset pets@v1, and restores it under another name.
func Example() {
	cell, stop := examplecell.Dial() // In a program, use client.LoadConfig and client.Dial.
	defer stop()
	config, stopS3 := examplecell.StartS3() // In a program, s3.Config{} uses the AWS variables and files.
	defer stopS3()
	ctx := context.Background()
	if _, err := dataset.Import(ctx, cell, "pets@v1", dataset.ImportOptions{}, dataset.Path("../dataset/testdata/pets")); err != nil {
		log.Panic(err)
	}
	store, err := archive.Open("s3://bucket/cell1", config)
	if err != nil {
		log.Panic(err)
	}
	defer store.Close()

	if _, err := store.Create(ctx, cell, "pets@v1", archive.CreateOptions{}); err != nil {
		log.Panic(err)
	}
	result, err := store.Restore(ctx, cell, "pets@v1", archive.RestoreOptions{As: "copy@v1"})
	if err != nil {
		log.Panic(err)
	}
	fmt.Println("restored", result.Name)
	// Output: restored copy@v1
}

func TestMain(m *testing.M) { examplecell.MainWithS3(m) }
