package disk

import (
	"math/rand/v2"
	"testing"

	"strake/internal/layout"
	"strake/internal/vfs"
)

func TestDamageComesToWhatIsStored(t *testing.T) {
	const at, draws = 500 * PageSize, 100
	d, rng := newDisk(), rand.New(rand.NewPCG(1, 2))
	if err := d.Data.MkdirAll("shards"); err != nil {
		t.Fatal(err)
	}
	file, err := d.Data.Create(d.ShardFile(layout.ShardKey{}, 1).Path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	page := vfs.AlignedBytes(PageSize)
	page[9] = 1
	if _, err := file.WriteAt(page, at); err != nil {
		t.Fatal(err)
	}
	f, hits := d.ShardFile(layout.ShardKey{}, 1), 0
	for range draws {
		if f.RandomPage(rng) == at {
			hits++
		}
	}
	if hits < draws*3/4 {
		t.Errorf("%d of %d draws hit the one page that is no hole, want most", hits, draws)
	}
}
