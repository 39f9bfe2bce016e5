package fusemount

import (
	"maps"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func TestOnlyUnansweredReleasesNameTheirHandles(t *testing.T) {
	s, err := newSlots()
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	for i, opcode := range []uint32{opFlush, opRelease, opRelease} {
		request := &fuse.ReleaseIn{Fh: uint64(10 + i)}
		request.Opcode, request.Length = opcode, uint32(len(bytesOf(request)))
		copy(s.at(1+i).room(), bytesOf(request))
	}
	s.at(3).empty()
	if got := s.releasing(); !maps.Equal(got, map[uint64]bool{11: true}) {
		t.Errorf("got %v", got)
	}
}
