// Command baseline times random reads with the Go client, for e2e/python/bench.py to
// compare with. It prints the duration of each batch in seconds, as a JSON array.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"math/rand/v2"
	"os"
	"time"

	"strake/client"
)

func main() {
	name := flag.String("name", "", "the volume or snapshot to read")
	count := flag.Int("count", 1, "ranges in a batch")
	size := flag.Int64("size", 4096, "bytes in a range")
	duration := flag.Duration("for", time.Second, "how long to read")
	flag.Parse()
	times, err := measure(context.Background(), *name, *count, *size, *duration)
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(times)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func measure(ctx context.Context, name string, count int, size int64, duration time.Duration) (times []float64, err error) {
	cell, err := client.Dial(ctx, client.Config{Addresses: os.Getenv("STRAKE_CELL")})
	if err != nil {
		return nil, err
	}
	defer cell.Close()
	v, err := cell.Open(ctx, name, client.OpenOptions{})
	if err != nil {
		return nil, err
	}
	batch := make([]client.Range, count)
	for i := range batch {
		batch[i].Buf = make([]byte, size)
	}
	for end := time.Now().Add(duration); err == nil && time.Now().Before(end); {
		for i := range batch {
			batch[i].Offset = rand.Int64N(v.Size()/size) * size
		}
		began := time.Now()
		if count == 1 {
			_, err = v.ReadAtContext(ctx, batch[0].Buf, batch[0].Offset)
		} else {
			err = v.ReadBatch(ctx, batch)
		}
		times = append(times, time.Since(began).Seconds())
	}
	return times, err
}
