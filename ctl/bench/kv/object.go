package kv

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"unsafe"

	"strake/internal/errs"
	"strake/internal/layout"
)

// object is a value of the cache, on one mount.
type object struct {
	dir    string
	key    uint64
	direct bool
}

// content returns the same bytes for each call, in memory that is aligned as O_DIRECT needs it.
func content(n int64) []byte {
	p := make([]byte, n+layout.BlockSize)
	p = p[-uintptr(unsafe.Pointer(&p[0]))%layout.BlockSize:][:n]
	_, _ = rand.NewChaCha8([32]byte{}).Read(p) // it never fails
	return p
}

// stamp writes the object's key into each block of p.
func (o object) stamp(p []byte) {
	for at := 0; at < len(p); at += layout.BlockSize {
		binary.LittleEndian.PutUint64(p[at:], o.key)
	}
}

// path has two levels of directories, like vLLM's.
func (o object) path() string {
	hash := fmt.Sprintf("%016x", rand.NewPCG(o.key, 0).Uint64())
	return filepath.Join(o.dir, "model", hash[:3], hash[3:5], hash+".bin")
}

func (o object) open(path string, flags int) (*os.File, error) {
	if o.direct {
		flags |= syscall.O_DIRECT
	}
	return os.OpenFile(path, flags, 0o644)
}

func (o object) exists() (bool, error) {
	_, err := os.Stat(o.path())
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (o object) store(p []byte) error {
	if found, err := o.exists(); found || err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(o.path()), 0o755); err != nil {
		return err
	}
	temporary := o.path() + ".tmp"
	f, err := o.open(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	o.stamp(p)
	_, err = f.Write(p)
	if err := cmp.Or(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(temporary, o.path()); !errors.Is(err, os.ErrNotExist) { // a tiny cache may have evicted it already
		return err
	}
	return nil
}

func (o object) load(p []byte) error {
	f, err := o.open(o.path(), os.O_RDONLY)
	if err != nil {
		return err
	}
	_, err = io.ReadFull(f, p)
	return cmp.Or(err, f.Close())
}

// verify compares what was loaded with a buffer from content.
func (o object) verify(got, want []byte) error {
	o.stamp(want)
	if !bytes.Equal(got, want) {
		return errs.New(errs.Corrupt, "", "%s has other data than was stored", o.path())
	}
	return nil
}
