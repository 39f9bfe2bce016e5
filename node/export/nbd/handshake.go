package nbd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"

	"strake/client"
	"strake/node/export"
)

// agreement is the result of negotiation.
type agreement struct {
	disk       export.Disk
	structured bool // the client takes structured replies
	allocation bool // the client has selected base:allocation for this disk
	readOnly   bool // the client may not write, whatever the disk allows
}

// handshake negotiates with one client.
type handshake struct {
	agreement
	server   *Server
	exports  exports
	conn     net.Conn
	flags    uint32      // the client's handshake flags
	selected export.Disk // the disk for which base:allocation was selected
	option   uint32      // the option being answered
	out      []byte      // replies that are not sent yet
	secure   bool        // TLS has been started
	done     bool
}

// run negotiates until the client has chosen a disk or has aborted.
func (h *handshake) run(ctx context.Context) error {
	h.out = wire.AppendUint64(wire.AppendUint64(nil, magicGreeting), magicOption)
	h.out = wire.AppendUint16(h.out, fixedNewstyle|noZeroes)
	if err := h.send(); err != nil {
		return err
	}
	var flags [4]byte
	if _, err := io.ReadFull(h.conn, flags[:]); err != nil {
		return err
	}
	h.flags = wire.Uint32(flags[:])
	if h.flags&^(fixedNewstyle|noZeroes) != 0 {
		return fmt.Errorf("unknown client flags %#x", h.flags)
	}
	for !h.done {
		if err := h.next(ctx); err != nil {
			return err
		}
	}
	h.allocation, h.readOnly = h.disk == h.selected, h.mayOnlyRead()
	return nil
}

// next reads and answers one option.
func (h *handshake) next(ctx context.Context) error {
	var header [16]byte
	if _, err := io.ReadFull(h.conn, header[:]); err != nil {
		return err
	}
	if wire.Uint64(header[:]) != magicOption {
		return errors.New("an option has the wrong magic number")
	}
	h.option = wire.Uint32(header[8:])
	length := wire.Uint32(header[12:])
	if length > MaxOption {
		return h.skip(length)
	}
	data := make([]byte, length)
	if _, err := io.ReadFull(h.conn, data); err != nil {
		return err
	}
	if err := h.answer(ctx, data); err != nil {
		return err
	}
	return h.send()
}

// skip refuses an option that is too long, and discards it.
func (h *handshake) skip(length uint32) error {
	if h.option == optExportName { // it has no error reply
		return fmt.Errorf("an export name of %d bytes is too long", length)
	}
	h.refuse(repTooBig, "the option has %d bytes; the limit is %d", length, MaxOption)
	if err := h.send(); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, h.conn, int64(length))
	return err
}

func (h *handshake) answer(ctx context.Context, data []byte) error {
	switch {
	case h.lacksTLS() && h.option == optExportName: // it has no error reply
		return errors.New("the client chose an export without starting TLS")
	case h.lacksTLS():
		h.refuse(repNeedsTLS, "this server requires TLS and a client certificate")
	case h.option == optStartTLS:
		return h.startTLS(ctx, data)
	case h.option == optExportName:
		return h.exportName(ctx, string(data))
	case h.option == optAbort:
		h.reply(repAck, nil)
		h.done = true
	case h.option == optInfo || h.option == optGo:
		h.info(ctx, fields{rest: data})
	case h.option == optListContext || h.option == optSetContext:
		h.contexts(fields{rest: data})
	case h.option != optList && h.option != optStructured:
		h.refuse(repUnsupported, "option %d is not supported", h.option)
	case len(data) > 0:
		h.refuse(repInvalid, "option %d takes no data", h.option)
	case h.option == optStructured:
		h.structured = true
		h.reply(repAck, nil)
	default:
		for _, d := range h.exports.disks {
			if h.server.Guard.Allows(h.conn, d.Name()) && fenced(d) == nil {
				h.reply(repServer, append(wire.AppendUint32(nil, uint32(len(d.Name()))), d.Name()...))
			}
		}
		h.reply(repAck, nil)
	}
	return nil
}

// lookUp returns the disk with the given export name. It returns nil if there is none, or if the client may
// not use it.
func (h *handshake) lookUp(name string) export.Disk {
	if d := h.exports.find(name); d != nil && h.server.Guard.Allows(h.conn, d.Name()) {
		return d
	}
	return nil
}

// admit refreshes a disk for a new client, and logs the remedy if the disk accepts no clients. The disk does not
// recover by itself: a client that reconnects looks like a new one, and would continue with stale caches.
func (h *handshake) admit(ctx context.Context, d export.Disk) error {
	err := refresh(ctx, d)
	if err != nil {
		h.server.log.Warn("client refused", "volume", d.Name(), "err", err, "hint", "stop its clients, then export it again: "+
			"remove its line from --exports until the export is closed and add it back, or restart the server")
	}
	return err
}

// refresh updates a disk's size if the cell answers; otherwise the known size still works, since
// volumes only grow. It returns an error if the disk must not get new clients: it is fenced, or
// it is a snapshot whose name now refers to other data.
func refresh(ctx context.Context, d export.Disk) error {
	if r, ok := d.(interface{ Refresh(context.Context) error }); ok {
		ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
		defer cancel()
		if err := r.Refresh(ctx); client.KindOf(err) == client.ErrConflict {
			return err
		}
	}
	return fenced(d)
}

// fenced returns why a disk has failed permanently, or nil.
func fenced(d export.Disk) error {
	if f, ok := d.(interface{ Err() error }); ok {
		return f.Err()
	}
	return nil
}

// exportName answers NBD_OPT_EXPORT_NAME, the oldest way to choose an export.
func (h *handshake) exportName(ctx context.Context, name string) error {
	h.disk = h.lookUp(name)
	if h.disk == nil {
		return fmt.Errorf("no export is named %.64q", name)
	}
	if err := h.admit(ctx, h.disk); err != nil {
		return err
	}
	h.out = h.appendExport(h.out, h.disk)
	if h.flags&noZeroes == 0 {
		h.out = append(h.out, make([]byte, 124)...)
	}
	h.done = true
	return nil
}

func (h *handshake) appendExport(b []byte, d export.Disk) []byte {
	if h.mayOnlyRead() {
		d = readOnlyDisk{d}
	}
	return wire.AppendUint16(wire.AppendUint64(b, uint64(d.Size())), transmissionFlags(d, h.structured))
}

// info answers NBD_OPT_INFO and NBD_OPT_GO. It sends all that it knows, whatever was asked for.
func (h *handshake) info(ctx context.Context, f fields) {
	name := f.text()
	f.take(2 * f.number(2))
	if !h.valid(&f, name) {
		return
	}
	d := h.lookUp(name)
	if err := h.admit(ctx, d); err != nil {
		h.refuse(repUnknown, "%v; it must be exported again", err)
		return
	}
	h.reply(repInfo, h.appendExport(wire.AppendUint16(nil, infoExport), d))
	h.reply(repInfo, append(wire.AppendUint16(nil, infoName), d.Name()...))
	sizes := wire.AppendUint16(nil, infoBlockSize)
	for _, size := range []uint32{1, preferredBlock, MaxPayload} {
		sizes = wire.AppendUint32(sizes, size)
	}
	h.reply(repInfo, sizes)
	h.reply(repAck, nil)
	if h.option == optGo {
		h.disk, h.done = d, true
	}
}

// contexts answers NBD_OPT_LIST_META_CONTEXT and NBD_OPT_SET_META_CONTEXT.
func (h *handshake) contexts(f fields) {
	set := h.option == optSetContext
	if set {
		h.selected = nil // also when the option fails
	}
	name := f.text()
	var queries []string
	for n := f.number(4); n > 0 && !f.short; n-- {
		queries = append(queries, f.text())
	}
	if set && !h.structured {
		h.refuse(repInvalid, "metadata contexts need structured replies")
		return
	}
	if !h.valid(&f, name) {
		return
	}
	switch exact := slices.Contains(queries, allocationName); {
	case set && exact:
		h.selected = h.lookUp(name)
		h.reply(repContext, append(wire.AppendUint32(nil, allocationID), allocationName...))
	case !set && (exact || len(queries) == 0 || slices.Contains(queries, "base:")):
		h.reply(repContext, append(wire.AppendUint32(nil, 0), allocationName...))
	}
	h.reply(repAck, nil)
}

// valid reports whether an option is well formed and names an export, and refuses it if not.
func (h *handshake) valid(f *fields, name string) bool {
	switch {
	case !f.complete():
		h.refuse(repInvalid, "the fields of option %d do not match its length", h.option)
	case len(name) > maxString:
		h.refuse(repTooBig, "the export name has %d bytes; the limit is %d", len(name), maxString)
	case h.lookUp(name) == nil:
		h.refuse(repUnknown, "no export is named %.64q", name)
	default:
		return true
	}
	return false
}

func (h *handshake) refuse(kind uint32, format string, args ...any) {
	h.reply(kind, fmt.Appendf(nil, format, args...))
}

func (h *handshake) reply(kind uint32, data []byte) {
	h.out = wire.AppendUint64(h.out, magicOptionReply)
	for _, n := range []uint32{h.option, kind, uint32(len(data))} {
		h.out = wire.AppendUint32(h.out, n)
	}
	h.out = append(h.out, data...)
}

func (h *handshake) send() error {
	if len(h.out) == 0 {
		return nil
	}
	_, err := h.conn.Write(h.out)
	h.out = h.out[:0]
	return err
}
