package s3input_test

import (
	"context"
	"fmt"
	"log"
	"testing"

	"strake/client/dataset"
	"strake/client/dataset/s3input"
	"strake/client/s3"
	"strake/e2e/examplecell"
)

// This example imports the objects below a prefix as a dataset.
func Example() {
	cell, stop := examplecell.Dial() // In a program, use client.LoadConfig and client.Dial.
	defer stop()
	config, stopS3 := examplecell.StartS3() // In a program, s3.Config{} uses the AWS variables and files.
	defer stopS3()
	ctx := context.Background()
	bucket, err := s3.Open("bucket", config)
	if err != nil {
		log.Panic(err)
	}
	defer bucket.Close()
	if err := bucket.Put(ctx, "pets/cats/1.txt", []byte("meow")); err != nil {
		log.Panic(err)
	}

	input, err := s3input.New(ctx, bucket, "pets")
	if err != nil {
		log.Panic(err)
	}
	result, err := dataset.Import(ctx, cell, "pets@v1", dataset.ImportOptions{}, input)
	if err != nil {
		log.Panic(err)
	}
	fmt.Println("files imported:", result.Files)
	// Output: files imported: 1
}

func TestMain(m *testing.M) { examplecell.MainWithS3(m) }
