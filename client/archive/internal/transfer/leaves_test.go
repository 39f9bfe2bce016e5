package transfer

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"strake/client/archive/internal/format"
	"strake/client/internal/content"
	"strake/client/internal/pipeline"
)

func TestALeafIsHashedWhileAnEarlierOneWaits(t *testing.T) {
	for _, failure := range []error{nil, errors.New("the first chunk is lost")} {
		synctest.Test(t, func(t *testing.T) {
			var got, want content.DigestV2
			gate := make(chan error)
			leaves := []*leafJob{{}, {}}
			for l, leaf := range leaves {
				leaf.finish = func(d *content.DigestV2) error {
					got.Append(d)
					return nil
				}
				for c := range 4 - 2*l { // The first leaf alone would fill the window.
					offset := int64(l*format.LeafBytes + c*format.ChunkBytes)
					data := bytes.Repeat([]byte{byte(1 + c)}, format.BlockBytes)
					addBlocks(&want, offset, data)
					load := func(context.Context, []byte) ([]byte, error) {
						if offset == 0 {
							return data, <-gate
						}
						return data, nil
					}
					leaf.chunks = append(leaf.chunks, chunkJob{offset, load, func([]byte) error { return nil }})
				}
			}
			go func() {
				synctest.Wait()
				select {
				case <-leaves[1].hashed:
				default:
					t.Error("the second leaf waits for the first")
				}
				gate <- failure
			}()
			err := pipeline.Run(t.Context(), 4, 0, func(p *pipeline.Pipeline) error {
				return (&leafGroup{pipeline: p, progress: func(int64) {}, leaves: slices.Clone(leaves)}).start()
			})
			gotSum, _ := got.Sum()
			wantSum, _ := want.Sum()
			if err != failure || err == nil && gotSum != wantSum {
				t.Errorf("got %x and %v, want %x and %v", gotSum, err, wantSum, failure)
			}
		})
	}
}
