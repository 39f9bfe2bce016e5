package attach

import (
	"encoding/binary"
	"os"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/client"
)

// positionWords is the layout of the position file: four words in the machine's byte order.
type positionWords struct{ volume, token, epoch, seq atomic.Uint64 }

// positionFile keeps a client.Position in a mapped file, where it survives the
// process without a system call for each write. Every word is valid by itself, so a
// kill between two stores does no harm. Safe for concurrent use.
type positionFile struct {
	mu     sync.Mutex
	mapped []byte         // guarded by mu
	words  *positionWords // guarded by mu: in mapped; nil after close
}

func openPosition(path string) (*positionFile, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size := int(unsafe.Sizeof(positionWords{}))
	if err := unix.Fallocate(int(f.Fd()), 0, 0, int64(size)); err != nil { // a store to a full file system would crash
		return nil, err
	}
	mapped, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	return &positionFile{mapped: mapped, words: (*positionWords)(unsafe.Pointer(&mapped[0]))}, nil
}

// readPosition reads the position file of another process.
func readPosition(path string) (p client.Position, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return p, err
	}
	var words [4]uint64
	_, err = binary.Decode(b, binary.NativeEndian, &words)
	return client.Position{Volume: words[0], Token: words[1], Epoch: words[2], Seq: words[3]}, err
}

func (f *positionFile) load() client.Position {
	f.mu.Lock()
	defer f.mu.Unlock()
	return client.Position{Volume: f.words.volume.Load(), Token: f.words.token.Load(), Epoch: f.words.epoch.Load(), Seq: f.words.seq.Load()}
}

// advance records p, unless a later position is already recorded.
func (f *positionFile) advance(p client.Position) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w := f.words; w != nil {
		w.volume.Store(p.Volume)
		w.token.Store(p.Token)
		w.epoch.Store(max(w.epoch.Load(), p.Epoch))
		w.seq.Store(max(w.seq.Load(), p.Seq))
	}
}

// reset forgets the position of an earlier device.
func (f *positionFile) reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.mapped)
}

func (f *positionFile) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = unix.Munmap(f.mapped) // it fails only for a range that is not mapped
	f.mapped, f.words = nil, nil
}
