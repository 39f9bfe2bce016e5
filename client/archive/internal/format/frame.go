package format

import "encoding/binary"

// A layer that is compressed or encrypted is stored as frames, which are decoded separately. The first
// frame holds the header. Each later frame holds a method byte and FrameBytes of blocks, or fewer in the
// last frame.
const (
	FrameBytes = 256 << 10

	// The methods, in the first byte of a frame of blocks.
	FrameRaw  = 0
	FrameZstd = 1

	// MaxFrameBytes limits a frame as it is stored.
	MaxFrameBytes = FrameBytes + 8<<10
	maxFrames     = 1 + ChunkBytes/FrameBytes
)

// Hasher returns the name of a page or a layer.
type Hasher func([]byte) Hash

// Name returns the hash that names the layer with a header. It also covers the frames' lengths,
// so that objects with one name are interchangeable.
func (l Layer) Name(header []byte, sum Hasher) Hash {
	p := header[:len(header):len(header)]
	for _, n := range l.Frames {
		p = binary.LittleEndian.AppendUint32(p, uint32(n))
	}
	return sum(p)
}

// FrameAt returns the frame that holds an offset of the decoded layer, and the offset within it.
func (l Layer) FrameAt(offset int64) (frame int, skip int64) {
	if offset < l.HeaderBytes() {
		return 0, offset
	}
	offset -= l.HeaderBytes()
	return 1 + int(offset/FrameBytes), offset % FrameBytes
}

// FrameStart returns where a frame begins in the object.
func (l Layer) FrameStart(frame int) (offset int64) {
	for _, n := range l.Frames[:min(frame, len(l.Frames))] {
		offset += int64(n)
	}
	return offset
}

func (l Layer) validFrames() bool {
	for _, n := range l.Frames {
		if n < 1 || n > MaxFrameBytes {
			return false
		}
	}
	return len(l.Frames) <= maxFrames
}
