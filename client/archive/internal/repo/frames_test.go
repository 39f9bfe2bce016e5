package repo

import (
	"bytes"
	"io"
	"testing"

	"strake/client/archive/internal/format"
)

func FuzzFrames(f *testing.F) {
	var codec Codec
	f.Add([]byte{format.FrameZstd, 0x28, 0xb5, 0x2f, 0xfd})
	f.Add(bytes.Repeat([]byte("block"), 60_000))
	f.Fuzz(func(t *testing.T, p []byte) {
		if len(p) == 0 || len(p) > format.ChunkBytes {
			return
		}
		read := func(object []byte, frames []int32) (all []byte) {
			_ = codec.decoded(bytes.NewReader(object), format.Layer{Entries: 1, Frames: frames}, nil, 0, func(r io.Reader) (err error) {
				all, err = io.ReadAll(r)
				return err
			})
			return all
		}
		header, object := format.EncodeHeader([]format.Entry{{}}), new(bytes.Buffer)
		frames, _, err := codec.encodeFrames(object, header, [][]byte{p[:len(p)/2], p[len(p)/2:]}, nil, true)
		if got := read(object.Bytes(), frames); err != nil || !bytes.Equal(got[len(header):], p) {
			t.Fatalf("the data differs after a round trip (%v)", err)
		}
		p = p[:min(len(p), format.MaxFrameBytes)]
		if got := read(append(header, p...), []int32{int32(len(header)), int32(len(p))}); len(got) > len(header)+format.MaxFrameBytes {
			t.Fatalf("one frame gave %d bytes", len(got))
		}
	})
}
