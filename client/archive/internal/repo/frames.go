package repo

import (
	"bytes"
	"io"
	"runtime"
	"slices"
	"sync"

	"github.com/klauspost/compress"
	"github.com/klauspost/compress/zstd"

	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/format"
)

// Compression must save at least 1/minSaving of a frame.
const minSaving = 32

// maxCoders is the most chunks that an upload can have in flight.
const maxCoders = 48

// Codec holds the state of zstd. It is safe for concurrent use, and the zero value works.
type Codec struct {
	once    sync.Once
	encoder *zstd.Encoder
	decoder *zstd.Decoder
}

func (c *Codec) started() *Codec {
	c.once.Do(func() { // the options are valid
		coders := min(runtime.GOMAXPROCS(0), maxCoders)
		// Entropy coding alone shrinks floating-point tensors. Blocks have their own hashes.
		c.encoder, _ = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithAllLitEntropyCompression(true),
			zstd.WithEncoderCRC(false), zstd.WithWindowSize(format.FrameBytes), zstd.WithEncoderConcurrency(coders))
		c.decoder, _ = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(format.FrameBytes), zstd.WithDecoderConcurrency(coders))
	})
	return c
}

// frameBuffers hold one frame in two forms.
type frameBuffers struct{ plain, coded [format.MaxFrameBytes]byte }

var (
	framePool  = sync.Pool{New: func() any { return new(frameBuffers) }}
	objectPool = sync.Pool{New: func() any { return new(bytes.Buffer) }}
)

// encodeFrames writes a header and the blocks in runs to out, and returns the length of each frame.
func (c *Codec) encodeFrames(out *bytes.Buffer, header []byte, runs [][]byte, key *crypt.Key, shrink bool) (lengths []int32, compressed bool, err error) {
	add := func(p []byte) {
		before := out.Len()
		err = key.Encrypt(out, p)
		lengths = append(lengths, int32(out.Len()-before))
	}
	out.Grow(int(sizeOf(runs))*65/64 + format.MaxFrameBytes)
	add(header)
	b := framePool.Get().(*frameBuffers)
	defer framePool.Put(b)
	var rest []byte
	for err == nil && len(rest)+len(runs) > 0 {
		frame := append(b.plain[:0], format.FrameRaw)
		for len(frame) <= format.FrameBytes && len(rest)+len(runs) > 0 {
			if len(rest) == 0 {
				rest, runs = runs[0], runs[1:]
			}
			n := min(len(rest), 1+format.FrameBytes-len(frame))
			frame, rest = append(frame, rest[:n]...), rest[n:]
		}
		if shrink && mayShrink(frame[1:]) {
			if short := c.started().encoder.EncodeAll(frame[1:], append(b.coded[:0], format.FrameZstd)); len(short) < len(frame)-len(frame)/minSaving {
				frame, compressed = short, true
			}
		}
		add(frame)
	}
	return lengths, compressed, err
}

// mayShrink estimates the entropy of some blocks from the start of each, which costs a tenth of compressing them.
func mayShrink(blocks []byte) bool {
	const sampleBytes = 256
	var sample [format.FrameBytes / format.BlockBytes * sampleBytes]byte
	for frame := range slices.Chunk(blocks, format.FrameBytes) {
		n := 0
		for block := range slices.Chunk(frame, format.BlockBytes) {
			n += copy(sample[n:n+sampleBytes], block)
		}
		if compress.ShannonEntropyBits(sample[:n]) < 8*(n-n/minSaving) {
			return true
		}
	}
	return false
}

// frameReader decodes the frames of a layer. A damaged frame reads as zeros, which fail the check
// of its blocks' hashes, and leave the later frames readable.
type frameReader struct {
	*frameBuffers
	codec *Codec
	body  io.Reader
	layer format.Layer
	key   *crypt.Key
	next  int    // the next frame in body
	skip  int64  // bytes to skip in that frame
	rest  []byte // unread bytes of the previous frame
}

// Read implements io.Reader.
func (f *frameReader) Read(p []byte) (int, error) {
	for len(f.rest) == 0 {
		if f.next >= len(f.layer.Frames) {
			return 0, io.EOF
		}
		stored := f.coded[:f.layer.Frames[f.next]]
		if _, err := io.ReadFull(f.body, stored); err != nil {
			return 0, err
		}
		decoded := f.content(stored)
		f.rest, f.skip, f.next = decoded[min(f.skip, int64(len(decoded))):], 0, f.next+1
	}
	n := copy(p, f.rest)
	f.rest = f.rest[n:]
	return n, nil
}

// content decodes the next frame.
func (f *frameReader) content(stored []byte) []byte {
	p, err := f.key.Decrypt(stored)
	size, last := int64(format.FrameBytes), f.next == len(f.layer.Frames)-1
	switch {
	case f.next == 0:
		size = f.layer.HeaderBytes()
	case len(p) == 0:
	case p[0] == format.FrameZstd:
		p, err = f.codec.started().decoder.DecodeAll(p[1:], f.plain[:0])
	case p[0] == format.FrameRaw:
		p = p[1:]
	default:
		p = nil
	}
	if err != nil || int64(len(p)) != size && !last {
		p = f.plain[:size]
		clear(p)
	}
	return p
}

// storedRange returns the part of a layer's object that holds n decoded bytes at off. If n is 0, the range
// covers the whole object.
func storedRange(l format.Layer, off, n int64) (int64, int64) {
	if l.Frames == nil || n == 0 {
		return off, n
	}
	first, _ := l.FrameAt(off)
	last, _ := l.FrameAt(off + n - 1)
	return l.FrameStart(first), l.FrameStart(last+1) - l.FrameStart(first)
}

// decoded calls read with the decoded layer, starting at off. body must hold the layer's stored range.
func (c *Codec) decoded(body io.Reader, l format.Layer, key *crypt.Key, off int64, read func(io.Reader) error) error {
	if l.Frames == nil {
		return read(body)
	}
	f := &frameReader{frameBuffers: framePool.Get().(*frameBuffers), codec: c, body: body, layer: l, key: key}
	defer framePool.Put(f.frameBuffers)
	f.next, f.skip = l.FrameAt(off)
	return read(f)
}
