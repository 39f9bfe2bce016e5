// Command trainer writes its argument to a new volume. It stands for a user's
// program in another module.
package main

import (
	"context"
	"errors"
	"log"
	"os"

	"strake/client"
)

func main() {
	ctx := context.Background()
	cell, err := client.Dial(ctx, client.Config{Addresses: os.Getenv("STRAKE_CELL")})
	check(err)
	_, err = cell.Volume(ctx, "from-go")
	if e := (*client.Error)(nil); !errors.As(err, &e) || e.Kind != client.ErrNotFound {
		log.Fatalf("got %v, want a not-found error", err)
	}
	_, err = cell.CreateVolume(ctx, "from-go", client.VolumeOptions{Size: 1 << 20})
	check(err)
	vol, err := cell.Open(ctx, "from-go", client.OpenOptions{Write: true})
	check(err)
	_, err = vol.WriteAt([]byte(os.Args[1]), 0)
	check(err)
	check(cell.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
