package nbd

import (
	"errors"
	"math"
	"os"

	"github.com/mdlayher/genetlink"
	"github.com/mdlayher/netlink"

	"strake/client"
	"strake/node/export"
)

// Commands and attributes of the kernel's linux/nbd-netlink.h.
const (
	netlinkConnect     = 1
	netlinkDisconnect  = 2
	netlinkReconfigure = 3

	attrIndex           = 1
	attrSize            = 2
	attrBlockSize       = 3
	attrTimeout         = 4
	attrServerFlags     = 5
	attrSockets         = 7
	attrDeadConnTimeout = 8
	attrBackend         = 10
	attrSocketItem      = 1 // within attrSockets
	attrSocketFD        = 1 // within attrSocketItem
)

const sectorSize = 512

// connectDevice configures a free device and returns its index.
func connectDevice(d export.Disk, socket int) (index uint32, err error) {
	replies, err := callKernel("create an nbd device", netlinkConnect, func(e *netlink.AttributeEncoder) {
		describe(e, d, d.Size())
		addSocket(e, socket)
		e.Uint64(attrTimeout, 0)
		e.Uint64(attrDeadConnTimeout, math.MaxInt32) // seconds
		e.Uint64(attrServerFlags, uint64(transmissionFlags(d, false)))
	})
	if err != nil {
		return 0, err
	}
	for _, m := range replies {
		attrs, err := netlink.NewAttributeDecoder(m.Data)
		for err == nil && attrs.Next() {
			if attrs.Type() == attrIndex {
				return attrs.Uint32(), attrs.Err()
			}
		}
	}
	return 0, client.NewError(client.ErrInternal, "create an nbd device", "the kernel's reply names no device")
}

// reconnectDevice replaces a device's dead connection. The kernel refuses if the device
// belongs to another disk. It can't also resize: the kernel would first wait for the
// requests in flight, which wait for this connection.
func reconnectDevice(index uint32, d export.Disk, socket int) error {
	_, err := callKernel("reconnect an nbd device", netlinkReconfigure, func(e *netlink.AttributeEncoder) {
		e.Uint32(attrIndex, index)
		e.String(attrBackend, backendPrefix+d.Name())
		addSocket(e, socket)
	})
	return err
}

func resizeDevice(index uint32, d export.Disk, size int64) error {
	_, err := callKernel("resize an nbd device", netlinkReconfigure, func(e *netlink.AttributeEncoder) {
		e.Uint32(attrIndex, index)
		describe(e, d, size)
	})
	return err
}

func disconnectDevice(index uint32) error {
	_, err := callKernel("disconnect an nbd device", netlinkDisconnect, func(e *netlink.AttributeEncoder) { e.Uint32(attrIndex, index) })
	return err
}

func describe(e *netlink.AttributeEncoder, d export.Disk, size int64) {
	e.String(attrBackend, backendPrefix+d.Name())
	e.Uint64(attrSize, uint64(size))
	e.Uint64(attrBlockSize, sectorSize)
}

func addSocket(e *netlink.AttributeEncoder, socket int) {
	e.Nested(attrSockets, func(list *netlink.AttributeEncoder) error {
		list.Nested(attrSocketItem, func(item *netlink.AttributeEncoder) error {
			item.Uint32(attrSocketFD, uint32(socket))
			return nil
		})
		return nil
	})
}

// kernel is a netlink connection to the nbd module.
type kernel struct {
	*genetlink.Conn
	family genetlink.Family
}

func dialKernel() (kernel, error) {
	c, err := genetlink.Dial(nil)
	if err != nil {
		return kernel{}, err
	}
	family, err := c.GetFamily("nbd")
	if err != nil {
		c.Close()
	}
	return kernel{c, family}, err
}

// callKernel sends one command. Only netlinkConnect has a reply; the others are acknowledged.
func callKernel(op string, command uint8, attributes func(*netlink.AttributeEncoder)) ([]genetlink.Message, error) {
	e := netlink.NewAttributeEncoder()
	attributes(e)
	data, err := e.Encode()
	if err != nil {
		return nil, client.WrapError(err, "%s", op)
	}
	k, err := dialKernel()
	if err != nil {
		return nil, client.WrapError(err, "%s", op)
	}
	defer k.Close()
	flags := netlink.Request
	if command != netlinkConnect {
		flags |= netlink.Acknowledge
	}
	request := genetlink.Message{Header: genetlink.Header{Command: command, Version: k.family.Version}, Data: data}
	replies, err := k.Execute(request, k.family.ID, flags)
	switch {
	case errors.Is(err, os.ErrPermission):
		return nil, &client.Error{Op: op, Kind: client.ErrPermissionDenied, Cause: err, Hint: "run it as root"}
	case err != nil:
		return nil, &client.Error{Op: op, Kind: client.ErrUnavailable, Cause: err, Hint: "the kernel log (dmesg) has the reason"}
	}
	return replies, nil
}
