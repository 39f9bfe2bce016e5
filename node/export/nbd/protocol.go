package nbd

import (
	"encoding/binary"
	"syscall"

	"strake/node/export"
)

// The numbers in this file are those of the NBD protocol document. All are big-endian.
var wire = binary.BigEndian

const (
	magicGreeting    = 0x4e42444d41474943 // "NBDMAGIC"
	magicOption      = 0x49484156454f5054 // "IHAVEOPT"
	magicOptionReply = 0x3e889045565a9
	magicRequest     = 0x25609513
	magicSimple      = 0x67446698
	magicStructured  = 0x668e33ef
)

// Handshake flags.
const (
	fixedNewstyle = 1 << 0
	noZeroes      = 1 << 1
)

// Options.
const (
	optExportName  = 1
	optAbort       = 2
	optList        = 3
	optStartTLS    = 5
	optInfo        = 6
	optGo          = 7
	optStructured  = 8
	optListContext = 9
	optSetContext  = 10
)

// Replies to options.
const (
	repAck         = 1
	repServer      = 2
	repInfo        = 3
	repContext     = 4
	repUnsupported = 1<<31 + 1
	repInvalid     = 1<<31 + 3
	repNeedsTLS    = 1<<31 + 5
	repUnknown     = 1<<31 + 6
	repTooBig      = 1<<31 + 9
)

// Kinds of repInfo.
const (
	infoExport    = 0
	infoName      = 1
	infoBlockSize = 3
)

// Transmission flags.
const (
	hasFlags     = 1 << 0
	readOnly     = 1 << 1
	sendFlush    = 1 << 2
	sendFUA      = 1 << 3
	sendTrim     = 1 << 5
	sendZeroes   = 1 << 6
	sendDF       = 1 << 7
	canMultiConn = 1 << 8
	sendCache    = 1 << 10
	sendFastZero = 1 << 11
)

// Commands.
const (
	cmdRead        = 0
	cmdWrite       = 1
	cmdDisconnect  = 2
	cmdFlush       = 3
	cmdTrim        = 4
	cmdCache       = 5
	cmdZeroes      = 6
	cmdBlockStatus = 7
)

// Command flags.
const (
	flagFUA      = 1 << 0
	flagNoHole   = 1 << 1
	flagDF       = 1 << 2
	flagOne      = 1 << 3
	flagFastZero = 1 << 4
)

// Structured replies.
const (
	chunkDone   = 1 << 0 // a flag: the last chunk of the reply
	chunkData   = 1
	chunkStatus = 5
	chunkError  = 1<<15 + 1
)

// The one metadata context.
const (
	allocationName = "base:allocation"
	allocationID   = 1
	stateHoleZero  = 1<<0 | 1<<1
)

// Limits of this server.
const (
	// MaxPayload is the longest read or write, in bytes.
	MaxPayload = 32 << 20
	// MaxOption is the longest option during negotiation, in bytes.
	MaxOption = 64 << 10

	maxString        = 4096
	preferredBlock   = 4096
	maxDescriptors   = 1 << 14 // in one block status reply
	maxInFlight      = 128
	maxInFlightBytes = 2 * MaxPayload
)

// transmissionFlags says what a client may do with a disk.
func transmissionFlags(d export.Disk, structured bool) uint16 {
	flags := uint16(hasFlags | sendFlush | canMultiConn | sendCache)
	if structured {
		flags |= sendDF
	}
	if d.ReadOnly() {
		return flags | readOnly
	}
	return flags | sendFUA | sendTrim | sendZeroes | sendFastZero
}

// refusal is a request that the protocol does not allow.
type refusal struct {
	errno syscall.Errno
	why   string
}

func (r refusal) Error() string { return r.why }

// errorNumber returns the protocol's number for an error. The numbers used here equal Linux's errno values.
func errorNumber(err error) uint32 {
	if r, ok := err.(refusal); ok {
		return uint32(r.errno)
	}
	errno := export.Errno(err)
	if errno == syscall.EROFS {
		errno = syscall.EPERM
	}
	return uint32(errno)
}

// fields reads the fields of an option. After reading past the end it returns zeros.
type fields struct {
	rest  []byte
	short bool
}

func (f *fields) take(n uint32) []byte {
	if uint64(n) > uint64(len(f.rest)) {
		f.rest, f.short = nil, true
		return nil
	}
	b := f.rest[:n]
	f.rest = f.rest[n:]
	return b
}

func (f *fields) number(size uint32) (n uint32) {
	for _, b := range f.take(size) {
		n = n<<8 | uint32(b)
	}
	return n
}

// text reads a string that is preceded by its length.
func (f *fields) text() string { return string(f.take(f.number(4))) }

// complete reports whether the fields filled the option exactly.
func (f *fields) complete() bool { return !f.short && len(f.rest) == 0 }
