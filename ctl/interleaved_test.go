package ctl

import (
	"os"
	"sync"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"strake/client"
)

func TestAFlattenThatIsUndoneDoesNotSucceed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 2)
		c.says("volume create v --size 4MiB", 0)
		c.imported("v", 1)
		c.says("snapshot create v@s", 0)
		c.says("volume clone v@s w", 0)
		c.down(0, 1) // so that nothing does the work
		during := func(want string, lines ...string) {
			var running sync.WaitGroup
			running.Go(func() { c.says("volume flatten w", 1, want) })
			synctest.Wait()
			c.comesToSay("volume show w -o json", 0, `"flattening"`)
			for _, line := range lines {
				c.says(line, 0)
			}
			running.Wait()
		}
		during("has stopped it", "volume flatten w --stop")
		during("a new volume has its name", "volume rm w --yes", "volume clone v@s w")
	})
}

func TestAFailedImportKeepsWhatAnotherWriterStored(t *testing.T) {
	c, ctx := newCopyCell(t), t.Context()
	cell, err := client.Dial(ctx, client.Config{Network: testNet, Addresses: c.address})
	must(t, err)
	defer cell.Close()
	must(t, os.WriteFile("other", noise(4096), 0o644))
	must(t, unix.Mkfifo("pipe", 0o600))
	pipe, err := os.OpenFile("pipe", os.O_RDWR, 0)
	must(t, err)
	var running sync.WaitGroup
	running.Go(func() { run("volume", "import", "v", "pipe", "--create", "--size", "16KiB", "--cell", c.address) })
	_, err = pipe.Write(noise(8192))
	must(t, err)
	for v := (client.VolumeInfo{}); v.State != "open"; {
		v, _ = cell.Volume(ctx, "v")
	}
	c.do("volume import v other --force")
	_, err = pipe.Write(noise(32 << 10)) // more than fits
	must(t, err)
	must(t, pipe.Close())
	running.Wait()
	c.do("volume show v")
}
