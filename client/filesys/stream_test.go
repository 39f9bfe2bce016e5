package filesys

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"strake/client"
	"strake/e2e/inprocess"
)

func randomBytes(n int) []byte {
	p := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(p)
	return p
}

// plainReader has no WriteTo, so io.Copy moves its data in small pieces, as it does a local file's.
func plainReader(data []byte) io.Reader { return struct{ io.Reader }{bytes.NewReader(data)} }

func TestCopyWorksInBothDirections(t *testing.T) {
	onFakeTime(t, func(t *testing.T, cell *client.Cell, fsys *FS) {
		want := randomBytes(5<<20 + 7)
		target := openFile(t, fsys, "f", os.O_WRONLY|os.O_CREATE).Stream(t.Context())
		_, err := io.Copy(target, plainReader(want))
		must(t, errors.Join(err, target.Close()))

		var got bytes.Buffer
		source := openFile(t, open(t, cell, "fs"), "f", os.O_RDONLY).Stream(t.Context())
		_, err = io.Copy(&got, source)
		must(t, errors.Join(err, source.Close()))
		if !bytes.Equal(got.Bytes(), want) {
			t.Errorf("another node reads %d bytes that differ from the %d written", got.Len(), len(want))
		}
	})
}

func TestAStreamStopsWithItsContext(t *testing.T) {
	onFakeTime(t, func(t *testing.T, _ *client.Cell, fsys *FS) {
		f := openFile(t, fsys, "f", os.O_RDWR|os.O_CREATE)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, readErr := io.Copy(io.Discard, f.Stream(ctx))
		_, writeErr := io.WriteString(f.Stream(ctx), "x")
		if !errors.Is(readErr, context.Canceled) || !errors.Is(writeErr, context.Canceled) {
			t.Errorf("got %v and %v, want context.Canceled", readErr, writeErr)
		}
		must(t, f.Close(t.Context()))
	})
}

func TestAStreamBehavesLikeALocalFile(t *testing.T) {
	onFakeTime(t, func(t *testing.T, _ *client.Cell, fsys *FS) {
		for _, flag := range []int{os.O_RDWR, os.O_RDWR | os.O_APPEND, os.O_WRONLY, os.O_RDONLY} {
			local, err := os.OpenFile(filepath.Join(t.TempDir(), "f"), flag|os.O_CREATE, 0o644)
			must(t, err)
			remote := openFile(t, fsys, fmt.Sprint(flag), flag|os.O_CREATE).Stream(t.Context())
			for seed := range uint64(300) {
				if seed == 280 { // The remaining calls must fail alike.
					must(t, errors.Join(local.Close(), remote.Close()))
				}
				if got, want := randomCall(remote, seed), randomCall(local, seed); got != want {
					t.Fatalf("flags %#x, call %d:\n got %.200s\nwant %.200s", flag, seed, got, want)
				}
			}
		}
	})
}

// randomCall makes the call that a seed chooses, and describes its result.
func randomCall(s Stream, seed uint64) string {
	r := rand.New(rand.NewPCG(seed, 0))
	p := bytes.Repeat([]byte{byte(seed)}, 1+r.IntN(5000))
	offset := r.Int64N(12000) - 4000
	describe := func(n any, err error) string {
		return fmt.Sprintf("%v, failed %v, EOF %v, %x", n, err != nil, err == io.EOF, p)
	}
	switch r.IntN(5) {
	case 0:
		return "Read: " + describe(s.Read(p))
	case 1:
		return "Write: " + describe(s.Write(p))
	case 2:
		return "ReadAt: " + describe(s.ReadAt(p, offset))
	case 3:
		return "WriteAt: " + describe(s.WriteAt(p, offset))
	}
	return "Seek: " + describe(s.Seek(offset, r.IntN(3)))
}

// BenchmarkCopy compares io.Copy with native reads and writes of 4 MiB.
func BenchmarkCopy(b *testing.B) {
	const size, step = 64 << 20, 4 << 20
	ctx, data, buffer := b.Context(), randomBytes(size), make([]byte, step)
	run := func(name string, flag int, transfer func(*File) error) {
		b.Run(name, func(b *testing.B) {
			fsys := create(b, inprocess.Start(b, inprocess.Options{Direct: true}).Dial())
			f := openFile(b, fsys, "f", os.O_WRONLY|os.O_CREATE)
			must(b, errors.Join(errorOf(f.WriteAt(ctx, data, 0)), f.Close(ctx)))
			b.SetBytes(size)
			for b.Loop() {
				f := openFile(b, fsys, "f", flag)
				must(b, errors.Join(transfer(f), f.Close(ctx)))
			}
		})
	}
	run("WriteAt", os.O_WRONLY|os.O_TRUNC, func(f *File) (err error) {
		for offset := int64(0); offset < size && err == nil; offset += step {
			_, err = f.WriteAt(ctx, data[offset:offset+step], offset)
		}
		return err
	})
	run("CopyIn", os.O_WRONLY|os.O_TRUNC, func(f *File) error { return errorOf(io.Copy(f.Stream(ctx), plainReader(data))) })
	run("ReadAt", os.O_RDONLY, func(f *File) (err error) {
		for offset := int64(0); offset < size && err == nil; offset += step {
			_, err = f.ReadAt(ctx, buffer, offset)
		}
		return err
	})
	run("CopyOut", os.O_RDONLY, func(f *File) error { return errorOf(io.Copy(io.Discard, f.Stream(ctx))) })
}
