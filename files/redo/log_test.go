package redo

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"

	"strake/files"
)

func resized(content []byte, size uint64) []byte {
	result := make([]byte, size)
	copy(result, content)
	return result
}

// committed returns the file that a commit of only the dirty blocks leaves.
func committed(l *Log, base []byte) []byte {
	content := resized(resized(base, files.Blocks(l.Kept)*files.BlockSize), files.Blocks(l.Size)*files.BlockSize)
	for _, r := range l.Dirty() {
		l.Overlay(content[r.First*files.BlockSize:r.End*files.BlockSize], r.First*files.BlockSize)
	}
	return content
}

func TestASavedLogRestoresTheFileAfterEachChange(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	position := func() uint64 { return random.Uint64N(24) * files.BlockSize / 4 }
	for round := range 300 {
		base := bytes.Repeat([]byte{0xff}, int(position()))
		l, want := New(Base{Version: 7, Size: uint64(len(base))}, Receipt{}), base
		var stored []byte
		for step := range 8 {
			at, stamp := position(), Stamp{Thread: uint32(step % 3), Ctime: int64(step), Mtime: -1}
			if random.IntN(3) == 0 {
				l.Resize(at, stamp)
				want = resized(want, at)
			} else {
				data := bytes.Repeat([]byte{byte(1 + step)}, 1+random.IntN(files.BlockSize))
				l.Write(data, at, stamp)
				want = resized(want, max(uint64(len(want)), at+uint64(len(data))))
				copy(want[at:], data)
			}
			encoded, saved := l.Unsaved()
			stored = append(stored[:saved], encoded[saved:]...)
			read, err := Decode(stored)
			if err != nil || !reflect.DeepEqual(read.Summary, l.Summary) || read.Size != uint64(len(want)) {
				t.Fatalf("round %d, step %d: got %+v, %v; want %+v with %d bytes", round, step, read, err, l.Summary, len(want))
			}
			if got := committed(read, base); !bytes.Equal(got, resized(want, uint64(len(got)))) {
				t.Fatalf("round %d, step %d: the blocks %v do not restore the file", round, step, read.Dirty())
			}
		}
	}
}

func TestADroppedLogReplacesWhatWasSavedAndStopsGrowing(t *testing.T) {
	l := New(Base{Version: 7}, Receipt{})
	l.Write([]byte("line"), 0, Stamp{})
	l.Unsaved()
	l.Drop()
	encoded, saved := l.Unsaved()
	if read, err := Decode(encoded); err != nil || saved != 0 || !read.Incomplete {
		t.Fatalf("got %+v, %v, of which %d bytes count as saved", read, err, saved)
	}
	l.Write([]byte("line"), 4, Stamp{})
	l.Acknowledge(Receipt{1, 4, 4})
	if encoded, saved := l.Unsaved(); saved != len(encoded) || l.Receipt.Request != 1 {
		t.Errorf("it has grown from %d to %d bytes, and has the receipt %v", saved, len(encoded), l.Receipt)
	}
}

// sample is a log as release 0.5.0 writes it.
const sample = "\x01\x07\x05\x02\x00\x00" + "\x03\x01\x09\x0a\x0a\x00" + "\x04\x00\x09\x0b\x00\x01m" +
	"\x02\x01\x08\x0d\x0c\x02ab" + "\x05\x20\x01\x02\x00\x00" + "\x06\x03\x01\x40\x0c\x00"

func TestTheReleasedFormatIsRead(t *testing.T) {
	want := Summary{
		Base: Base{7, 5, 2}, Changes: 3, Bytes: 3, Size: 3, Ctime: 13, Attributes: []byte("m"), Touched: true, Mtime: 12,
		Resized: true, Kept: 1, Threads: []uint32{9, 8}, Receipt: Receipt{32, 1, 2}, InDoubt: &Commit{3, 1, 64, 12},
	}
	if l, err := Decode([]byte(sample)); err != nil || !reflect.DeepEqual(l.Summary, want) {
		t.Errorf("got %+v, %v; want %+v", l, err, want)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(sample))
	f.Add([]byte(sample[:20]))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		l, err := Decode(encoded)
		if err != nil {
			return
		}
		l.Overlay(make([]byte, 100), 1)
		encoded, _ = l.Unsaved()
		again, err := Decode(encoded)
		if err != nil || !reflect.DeepEqual(again.Summary, l.Summary) || !reflect.DeepEqual(again.Dirty(), l.Dirty()) {
			t.Errorf("%+v is read again as %+v, %v", l, again, err)
		}
	})
}
