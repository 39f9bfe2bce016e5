package sim

import (
	"testing"

	"strake/internal/layout"
	"strake/internal/vfs"
)

func TestDamageComesToWhatIsStored(t *testing.T) {
	const at, draws = 500 * vfsPage, 100
	s, c := &Sim{loop: newLoop(1)}, &chunkServer{disk: newDisk()}
	if err := c.disk.data.MkdirAll("shards"); err != nil {
		t.Fatal(err)
	}
	file, err := c.disk.data.Create(c.shardPath(layout.ShardKey{}, 1).path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	page := vfs.AlignedBytes(vfsPage)
	page[9] = 1
	if _, err := file.WriteAt(page, at); err != nil {
		t.Fatal(err)
	}
	f, hits := c.shardPath(layout.ShardKey{}, 1), 0
	for range draws {
		if s.anyPage(f) == at {
			hits++
		}
	}
	if hits < draws*3/4 {
		t.Errorf("%d of %d draws hit the one page that is no hole, want most", hits, draws)
	}
}
