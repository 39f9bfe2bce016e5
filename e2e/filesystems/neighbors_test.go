package filesystems

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"strake/client"
	"strake/e2e/inprocess"
)

// deviceReads returns what all devices have read so far for clients.
func (w *world) deviceReads() (count, bytes uint64) {
	w.t.Helper()
	servers, err := w.admin.Figures(w.ctx)
	must(w.t, err)
	for _, s := range servers {
		for _, f := range s.Classes {
			count, bytes = count+f.Reads, bytes+f.ReadBytes
		}
	}
	return count, bytes
}

func TestSmallFilesAreReadTogetherOnlyInTheOrderOfTheirWriting(t *testing.T) {
	const count, size = 600, 12 * kib
	shuffled := rand.New(rand.NewPCG(1, 2)).Perm(count)
	inOrder := slices.Sorted(slices.Values(shuffled))
	for name, isCache := range map[string]bool{"a file system": false, "a cache": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, inprocess.Options{Direct: true, Chunkds: 3}, client.FileSystemOptions{Cache: isCache}, func(w *world) {
				writer := w.node()
				for i := range count {
					writer.save(fmt.Sprint(i), pattern(uint64(i), size))
				}
				// read returns the device reads for each file, and the share of their bytes that was wanted.
				read := func(what string, order []int) (perFile, wanted float64) {
					reader := w.node()
					reader.sees("0", pattern(0, size)) // That loads the volume's map.
					readsBefore, bytesBefore := w.deviceReads()
					for _, i := range order {
						reader.sees(fmt.Sprint(i), pattern(uint64(i), size))
					}
					reads, bytes := w.deviceReads()
					perFile, wanted = float64(reads-readsBefore)/count, count*size/float64(bytes-bytesBefore)
					w.t.Logf("%s: %.2f reads for each file, and %.2f of their bytes are wanted", what, perFile, wanted)
					return perFile, wanted
				}
				if perFile, _ := read("in order", inOrder); (perFile < 0.25) == isCache {
					w.t.Error("only the files of a file system should be read together")
				}
				if _, wanted := read("shuffled", shuffled); wanted < 0.95 {
					w.t.Error("shuffled reads fetch too much")
				}
			})
		})
	}
}
