package ublk

// This file describes the kernel's interface, <linux/ublk_cmd.h>. Commands are ioctl
// numbers: direction, argument size, the letter 'u' and an index.

const (
	ctlRead      = 2<<30 | 32<<16 | 'u'<<8
	ctlReadWrite = 3<<30 | 32<<16 | 'u'<<8
	ioReadWrite  = 3<<30 | 16<<16 | 'u'<<8

	cmdGetInfo       = ctlRead | 0x02
	cmdAdd           = ctlReadWrite | 0x04
	cmdDelete        = ctlReadWrite | 0x05
	cmdStart         = ctlReadWrite | 0x06
	cmdStop          = ctlReadWrite | 0x07
	cmdSetParams     = ctlReadWrite | 0x08
	cmdGetParams     = ctlRead | 0x09
	cmdStartRecovery = ctlReadWrite | 0x10
	cmdEndRecovery   = ctlReadWrite | 0x11
	cmdGetFeatures   = ctlRead | 0x13
	cmdDeleteAsync   = ctlRead | 0x14
	cmdUpdateSize    = ctlReadWrite | 0x15

	cmdFetch          = ioReadWrite | 0x20
	cmdCommitAndFetch = ioReadWrite | 0x21
)

// Feature flags of the driver and of a device.
const (
	featureRecovery   = 1 << 3
	featureReissue    = 1 << 4
	featureUpdateSize = 1 << 10
)

// Device states.
const (
	stateDead     = 0
	stateLive     = 1
	stateQuiesced = 2
)

// Request operations, and the one request flag that matters here.
const (
	opRead        = 0
	opWrite       = 1
	opFlush       = 2
	opDiscard     = 3
	opWriteZeroes = 5

	opMask  = 0xff
	flagFUA = 1 << 13
)

// Parameter sections and device attributes.
const (
	paramsBasic   = 1 << 0
	paramsDiscard = 1 << 1

	attrReadOnly      = 1 << 0
	attrVolatileCache = 1 << 2
	attrFUA           = 1 << 3
)

const (
	anyDevice = ^uint32(0) // lets the kernel choose the device number
	noQueue   = ^uint16(0)

	sectorShift = 9
	// descriptorStride separates the queues' request descriptors in the character
	// device. The kernel rounds it up to whole pages.
	descriptorStride = 4096 * 24
)

// controlCommand is the argument of a command to /dev/ublk-control.
type controlCommand struct {
	device uint32
	queue  uint16
	length uint16 // size of the buffer at addr
	addr   uint64
	data   uint64
	_      uint64
}

// deviceInfo is what the kernel keeps about a device, even after its server has died.
type deviceInfo struct {
	queues     uint16
	depth      uint16
	state      uint16
	_          uint16
	maxRequest uint32 // bytes
	id         uint32
	_          int32 // the server's pid
	_          uint32
	features   uint64
	label      uint64 // reserved for the server; see labelOf
	_          [3]uint64
}

// params holds the basic and discard sections of a device's parameters.
type params struct {
	length   uint32
	sections uint32

	attrs         uint32
	logicalShift  uint8
	physicalShift uint8
	optimalShift  uint8
	minimalShift  uint8
	maxSectors    uint32
	_             uint32
	sectors       uint64
	_             uint64

	_                  uint32
	discardGranularity uint32
	maxDiscardSectors  uint32
	maxZeroSectors     uint32
	maxDiscardSegments uint16
	_                  [6]byte
}

// request is the descriptor that the kernel fills in for a tag.
type request struct {
	op      uint32 // operation and flags
	sectors uint32
	start   uint64 // sector
	_       uint64
}

// queueCommand is the argument of a command to /dev/ublkcN.
type queueCommand struct {
	queue  uint16
	tag    uint16
	result int32
	addr   uint64
}
