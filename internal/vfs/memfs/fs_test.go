package memfs_test

import (
	"testing"

	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/internal/vfs/vfstest"
)

func TestMemMeetsContract(t *testing.T) {
	vfstest.Run(t, func(*testing.T) vfs.FS { return memfs.New(memfs.Options{Capacity: 64 << 20}) })
}
