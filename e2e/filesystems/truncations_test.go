package filesystems

import (
	"os"
	"sync"
	"testing"

	"strake/proto/filespb"
)

func TestAnOpenFindsTheSizeWhileATruncationWaitsForTheLease(t *testing.T) {
	r := newRig(t, 0)
	r.appendElsewhere("f", "")
	writer, err := os.OpenFile(r.dir+"/f", os.O_RDWR, 0)
	must(t, err)
	defer writer.Close()
	r.appendElsewhere("f", "content")

	waiting, opened, truncated := make(chan struct{}), make(chan struct{}), make(chan error)
	signal := sync.OnceFunc(func() { close(waiting) })
	r.beforeEachCall(func(call *filespb.Request) error {
		if call.GetOpen().GetWrite() {
			signal()
			<-opened
		}
		return nil
	})
	go func() { truncated <- writer.Truncate(3) }()
	<-waiting
	reader, err := os.Open(r.dir + "/f")
	if err == nil {
		defer reader.Close()
		if size := kernelSize(t, reader); size != uint64(len("content")) {
			t.Errorf("after the open, the kernel has a size of %d", size)
		}
	}
	close(opened)
	must(t, <-truncated)
	must(t, err)
	if size := kernelSize(t, reader); size != 3 {
		t.Errorf("after the truncation, the kernel has a size of %d", size)
	}
}
