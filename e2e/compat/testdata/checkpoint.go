// Command checkpoint saves a checkpoint whose ranks hold the given files. The tests build it
// from a release's source, because no command saves checkpoints.
//
//	checkpoint CELL RUN STEP METADATA FILE...
package main

import (
	"context"
	"os"
	"strconv"

	"strake/client"
	"strake/client/checkpoint"
)

func main() {
	ctx := context.Background()
	cell := must(client.Dial(ctx, client.Config{Addresses: os.Args[1]}))
	defer cell.Close()
	save := must(checkpoint.Begin(ctx, cell, os.Args[2], must(strconv.ParseInt(os.Args[3], 10, 64))))
	var sizes []int64
	for rank, file := range os.Args[5:] {
		data := must(os.ReadFile(file))
		sizes = append(sizes, int64(len(data)))
		if len(data) > 0 {
			volume := must(checkpoint.OpenRank(ctx, cell, save.ID(), rank, int64(len(data))))
			must(volume.WriteAt(data, 0))
			must(0, volume.Close())
		}
	}
	must(save.Commit(ctx, sizes, []byte(os.Args[4])))
	must(0, save.Close(ctx))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
