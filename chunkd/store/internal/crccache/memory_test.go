package crccache

import (
	"bytes"
	"os"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/chunkd/readcache"
	"strake/proto/blocksum"
)

func TestAShardTakesAPageOfMemoryAndNotAHugePage(t *testing.T) {
	const shards = 20
	c := New(256 << 20)
	for version := range readcache.Version(shards) {
		c.Put(version+1, 0, make([]blocksum.Sum, SpanBlocks))
	}
	size := uintptr(len(c.sets)) * unsafe.Sizeof(c.sets[0])
	resident := make([]byte, int(size)/os.Getpagesize()+1)
	if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&c.sets[0])), size, uintptr(unsafe.Pointer(&resident[0]))); errno != 0 {
		t.Fatal(errno)
	}
	if pages := bytes.Count(resident, []byte{1}); pages > 2*shards { // a set may straddle two
		t.Errorf("%d shards take %d pages", shards, pages)
	}
	runtime.KeepAlive(c)
}
