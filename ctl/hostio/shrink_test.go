package hostio

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWhatAFileHasLostIsNoHole(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, _ := f.Stat()
	s := &sizedFile{f: f, opened: info, end: 1 << 20} // it had this size when it was opened
	if n := s.skipHole(s.end); n != 0 {
		t.Errorf("%d bytes would be imported as zeros", n)
	}
	if _, err := s.Read(make([]byte, s.untilHole(4096))); err == nil {
		t.Error("a read succeeded")
	}
}
