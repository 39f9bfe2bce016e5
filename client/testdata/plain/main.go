// Command plain reads a block of a volume. A test checks which packages it links.
package main

import (
	"context"
	"log"

	"strake/client"
)

func main() {
	ctx := context.Background()
	cell, err := client.Dial(ctx, client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	v, err := cell.Open(ctx, "data", client.OpenOptions{})
	if err != nil {
		log.Fatal(err)
	}
	log.Print(v.ReadAt(make([]byte, 4096), 0))
}
