package nbd

import (
	"context"
	"errors"
	"strings"
	"syscall"
)

// requestSize is the length of a request's header:
//
//	0       4       6      8        16       24       28
//	| magic | flags | type | cookie | offset | length |
const requestSize = 28

// request is one command, from its header to its reply.
type request struct {
	flags, command uint16
	cookie, offset uint64
	length         uint32

	held     int64   // the bytes that it holds of the connection's window
	borrowed bool    // held was borrowed from the process's memory budget
	buffer   *[]byte // the pooled buffer behind payload, or nil
	payload  []byte  // the data of a write, or of the reply
	head     []byte  // the reply without its payload; backed by space
	space    [28]byte
}

func decodeRequest(b []byte, r *request) error {
	if wire.Uint32(b) != magicRequest {
		return errors.New("a request has the wrong magic number")
	}
	*r = request{flags: wire.Uint16(b[4:]), command: wire.Uint16(b[6:]),
		cookie: wire.Uint64(b[8:]), offset: wire.Uint64(b[16:]), length: wire.Uint32(b[24:])}
	return nil
}

// carriesData reports whether length is that of a payload, in either direction.
func (r *request) carriesData() bool { return r.command == cmdRead || r.command == cmdWrite }

// check returns the refusal for a request that must not run.
func (a *agreement) check(r *request) error {
	size := uint64(a.disk.Size())
	stores := r.command == cmdWrite || r.command == cmdZeroes
	outside := r.offset > size || uint64(r.length) > size-r.offset
	switch {
	case r.command > cmdBlockStatus:
		return refusal{syscall.EINVAL, "unknown command"}
	case r.flags&^a.allowedFlags(r.command) != 0:
		return refusal{syscall.EINVAL, "the command does not take these flags"}
	case r.command == cmdFlush:
		return nil
	case (a.readOnly || a.disk.ReadOnly()) && (stores || r.command == cmdTrim):
		return refusal{syscall.EPERM, "the export is read-only"}
	case r.command == cmdBlockStatus && !a.allocation:
		return refusal{syscall.EINVAL, "no metadata context was selected"}
	case r.length == 0:
		return refusal{syscall.EINVAL, "the length is 0"}
	case r.carriesData() && r.length > MaxPayload:
		return refusal{syscall.EINVAL, "the length is above the maximum payload size"}
	case outside && stores:
		return refusal{syscall.ENOSPC, "the range ends past the end of the export"}
	case outside:
		return refusal{syscall.EINVAL, "the range ends past the end of the export"}
	}
	return nil
}

func (a *agreement) allowedFlags(command uint16) uint16 {
	switch {
	case command == cmdRead && a.structured:
		return flagFUA | flagDF
	case command == cmdZeroes:
		// NO_HOLE asks to keep the space, but volumes never overwrite in place, so
		// stored zeros would not reserve anything for later writes.
		return flagFUA | flagNoHole | flagFastZero
	case command == cmdBlockStatus:
		return flagFUA | flagOne
	}
	return flagFUA
}

// execute runs a request that was checked.
func (a *agreement) execute(ctx context.Context, r *request) (err error) {
	off, n, fua := int64(r.offset), int64(r.length), r.flags&flagFUA != 0
	switch r.command {
	case cmdRead:
		return a.disk.Read(ctx, r.payload, off)
	case cmdWrite:
		return a.disk.Write(ctx, r.payload, off, fua)
	case cmdFlush:
		return a.disk.Flush(ctx)
	case cmdBlockStatus:
		return a.blockStatus(ctx, r)
	case cmdCache: // the strake client caches no data, but it does cache the map that this loads
		for _, err = range a.disk.Extents(ctx, off, n) {
		}
		return err
	case cmdTrim:
		err = a.disk.Discard(ctx, off, n)
	case cmdZeroes:
		err = a.disk.Zero(ctx, off, n)
	}
	if err == nil && fua {
		err = a.disk.Flush(ctx)
	}
	return err
}

// blockStatus makes the reply's payload: runs of data and of holes from the request's offset on.
func (a *agreement) blockStatus(ctx context.Context, r *request) error {
	at, end := int64(r.offset), int64(r.offset)+int64(r.length)
	room := maxDescriptors
	if r.flags&flagOne != 0 {
		room = 1
	}
	r.payload = wire.AppendUint32(nil, allocationID)
	add := func(to int64, state uint32) {
		if to > at && room > 0 {
			r.payload = wire.AppendUint32(wire.AppendUint32(r.payload, uint32(to-at)), state)
			at, room = to, room-1
		}
	}
	for e, err := range a.disk.Extents(ctx, at, end-at) {
		if err != nil {
			return err
		}
		add(e.Offset, stateHoleZero)
		add(e.End(), 0)
		if room == 0 {
			break
		}
	}
	add(end, stateHoleZero)
	return nil
}

// encodeReply sets head and payload to the reply. Only reads and block status get
// structured replies; the protocol allows simple ones for the rest.
func (a *agreement) encodeReply(r *request, err error) {
	returnsData := r.command == cmdRead || r.command == cmdBlockStatus
	if err != nil || !returnsData {
		r.payload = nil
	}
	switch {
	case !a.structured || !returnsData:
		r.head = wire.AppendUint32(wire.AppendUint32(r.space[:0], magicSimple), errorNumber(err))
		r.head = wire.AppendUint64(r.head, r.cookie)
	case err != nil:
		text := err.Error()
		r.payload = []byte(strings.ToValidUTF8(text[:min(len(text), maxString)], ""))
		r.head = wire.AppendUint16(wire.AppendUint32(r.chunk(chunkError, 6), errorNumber(err)), uint16(len(r.payload)))
	case r.command == cmdRead:
		r.head = wire.AppendUint64(r.chunk(chunkData, 8), r.offset)
	default:
		r.head = r.chunk(chunkStatus, 0)
	}
}

// chunk returns the header of a reply's only chunk, which has extra bytes before the payload.
func (r *request) chunk(kind uint16, extra int) []byte {
	b := wire.AppendUint16(wire.AppendUint16(wire.AppendUint32(r.space[:0], magicStructured), chunkDone), kind)
	return wire.AppendUint32(wire.AppendUint64(b, r.cookie), uint32(extra+len(r.payload)))
}
