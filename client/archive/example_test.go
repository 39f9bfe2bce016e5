package archive_test

import (
	"context"
	"fmt"
	"log"

	"strake/client"
	"strake/client/archive"
	"strake/client/s3"
)

// This example archives the dataset pets@v1, and restores it under another name.
// It needs a store with the bucket "backup", and takes the endpoint and the keys from the usual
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
	store, err := archive.Open("s3://backup/cell1", s3.Config{})
	if err != nil {
		log.Panic(err)
	}
	defer store.Close()

	if _, err := store.Create(ctx, cell, "pets@v1", archive.CreateOptions{}); err != nil {
		log.Panic(err)
	}
	result, err := store.Restore(ctx, cell, "pets@v1", archive.RestoreOptions{As: "restored@v1"})
	if err != nil {
		log.Panic(err)
	}
	fmt.Println("restored", result.Name)
}
