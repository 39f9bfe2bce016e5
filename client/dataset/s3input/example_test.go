package s3input_test

import (
	"context"
	"fmt"
	"log"

	"strake/client"
	"strake/client/dataset"
	"strake/client/dataset/s3input"
	"strake/client/s3"
)

// This example imports the objects below a prefix as a dataset.
// It needs a store with the bucket "datasets", and takes the endpoint and the keys from the usual
// AWS variables and files.
func Example() {
	ctx := context.Background()
	cfg, err := client.LoadConfig(ctx)
	if err != nil {
		log.Panic(err)
	}
	cell, err := client.Dial(ctx, cfg)
	if err != nil {
		log.Panic(err)
	}
	defer cell.Close()
	bucket, err := s3.Open("datasets", s3.Config{})
	if err != nil {
		log.Panic(err)
	}
	defer bucket.Close()

	input, err := s3input.New(ctx, bucket, "pets")
	if err != nil {
		log.Panic(err)
	}
	result, err := dataset.Import(ctx, cell, "pets@v1", dataset.ImportOptions{}, input)
	if err != nil {
		log.Panic(err)
	}
	fmt.Println("files imported:", result.Files)
}
