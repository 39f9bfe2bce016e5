//go:build strake_rdma

package verbs

// #include "pair.h"
import "C"

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/internal/network/rdma/flow"
)

// pair is a Queue on libibverbs.
type pair struct {
	port   Port
	device *device
	memory []byte // outside Go's heap
	local  Endpoint
	c      *shared

	events  *os.File // the completion channel, in Go's poller
	poller  syscall.RawConn
	unwatch func() bool        // keeps the device's removal from interrupting Wait; may be nil
	errno   C.int              // the result of takeEvent
	take    func(uintptr) bool // takeEvent, made once so that Wait allocates nothing
}

// shared is what C reads and writes. It holds no Go pointers.
type shared struct {
	pair        C.struct_pair
	buffers     [C.PAIR_BATCH]C.struct_pair_buffer
	completions [C.PAIR_BATCH]C.struct_pair_completion
}

// A single post or poll must have room for all entries of both queues.
const _ = uint(C.PAIR_BATCH - flow.Sends - flow.Receives)

// Open creates a queue pair and registers its memory. The error is ENOMEM or EPERM if too little memory may
// be locked, and ENODEV if libibverbs cannot use the device.
func Open(port Port) (Queue, error) {
	d, err := openDevice(port.Device)
	if err != nil {
		return nil, err
	}
	p := &pair{port: port, device: d, c: new(shared)}
	if err := p.create(); err != nil {
		if !errors.Is(err, unix.ENOMEM) {
			d.forget()
		}
		p.Close()
		return nil, err
	}
	return p, nil
}

func (p *pair) create() (err error) {
	var attr C.struct_ibv_port_attr
	if err := check("query the port", C.pair_query_port(p.device.pd, C.uint8_t(p.port.Number), &attr)); err != nil {
		return err
	}
	if p.memory, err = unix.Mmap(-1, 0, flow.Bytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS); err != nil {
		return os.NewSyscallError("mmap", err)
	}
	// After a fork, copy-on-write could move the pages away from the adapter.
	if err := unix.Madvise(p.memory, unix.MADV_DONTFORK); err != nil {
		return os.NewSyscallError("madvise", err)
	}
	errno := C.pair_create(&p.c.pair, p.device.pd, C.uint8_t(p.port.Number), C.uint16_t(p.port.PKeyIndex),
		unsafe.Pointer(&p.memory[0]), flow.Bytes, C.int(max(flow.Sends, flow.Receives)))
	if err := check("register memory and create a queue pair", errno); err != nil {
		return err
	}
	p.local = Endpoint{GID: p.port.GID, Pair: uint32(p.c.pair.qp.qp_num), Sequence: rand.Uint32N(1 << 24), MTU: 128 << attr.active_mtu}
	if attr.link_layer != C.IBV_LINK_LAYER_ETHERNET {
		p.local.LID = uint16(attr.lid)
		p.local.NeedsGRH = attr.flags&C.IBV_QPF_GRH_REQUIRED != 0
		p.local.PKey = p.port.PKey
	}
	return p.watch()
}

// watch adds a duplicate of the completion channel to Go's poller.
func (p *pair) watch() error {
	fd, err := unix.FcntlInt(uintptr(p.c.pair.channel.fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("duplicate the completion channel", err)
	}
	nonblock := unix.SetNonblock(fd, true)
	p.events, p.take = os.NewFile(uintptr(fd), "completion channel"), p.takeEvent
	p.poller, err = p.events.SyscallConn()
	p.unwatch = context.AfterFunc(p.device.exists, p.Interrupt)
	return cmp.Or(nonblock, err)
}

func (p *pair) Memory() []byte     { return p.memory }
func (p *pair) Endpoint() Endpoint { return p.local }

func (p *pair) Connect(path Path) error {
	peer := path.Peer
	route := C.struct_pair_route{qp: C.uint32_t(peer.Pair), psn: C.uint32_t(peer.Sequence), own_psn: C.uint32_t(p.local.Sequence),
		mtu: C.uint32_t(bits.Len(uint(min(peer.MTU, p.local.MTU))) - 8), // IBV_MTU_256 is 1
		lid: C.uint16_t(peer.LID), port: C.uint8_t(p.port.Number), gid_index: C.uint8_t(p.port.GIDIndex), traffic_class: C.uint8_t(path.DSCP << 2),
		service_level: C.uint8_t(path.ServiceLevel), global: C.bool(path.Global),
		pkey_index: C.uint16_t(path.PKeyIndex), change_pkey: C.bool(path.PKeyIndex != p.port.PKeyIndex)}
	for i, b := range peer.GID.As16() {
		route.gid[i] = C.uint8_t(b)
	}
	return check("connect the queue pair", C.pair_connect(&p.c.pair, &route))
}

func (p *pair) Post(work flow.Work) error {
	list := p.c.buffers[:0]
	for _, offset := range work.Receives {
		list = append(list, C.struct_pair_buffer{C.uint32_t(offset), flow.SlotSize, 0})
	}
	for _, s := range work.Sends {
		list = append(list, C.struct_pair_buffer{C.uint32_t(s.Data.Offset), C.uint32_t(s.Data.Length), C.uint32_t(s.Credits)})
	}
	if len(list) == 0 {
		return nil
	}
	return check("post", C.pair_post(&p.c.pair, &p.c.buffers[0], C.int(len(work.Receives)), C.int(len(work.Sends))))
}

func (p *pair) Poll(list []Completion) ([]Completion, error) {
	n := C.pair_poll(&p.c.pair, &p.c.completions[0])
	if n < 0 {
		return list, errors.New("the completion queue has failed")
	}
	for _, c := range p.c.completions[:n] {
		switch c.status {
		case C.IBV_WC_SUCCESS:
			list = append(list, Completion{Sends: int(c.sends), Length: int(c.length), Credits: int(c.immediate)})
		case C.IBV_WC_RETRY_EXC_ERR:
			return list, errors.New("the peer's adapter does not answer (retry count exceeded)")
		default:
			return list, fmt.Errorf("the adapter reports: %s", C.GoString(C.ibv_wc_status_str(C.enum_ibv_wc_status(c.status))))
		}
	}
	return list, nil
}

func (p *pair) Wait() error {
	switch err := p.poller.Read(p.take); {
	case p.device.exists.Err() != nil || p.errno == C.EIO:
		return errors.New("the device was removed")
	case err != nil:
		return err
	}
	return check("wait for a completion", p.errno)
}

func (p *pair) takeEvent(uintptr) bool {
	p.errno = C.pair_take_event(&p.c.pair)
	return p.errno != C.EAGAIN
}

func (p *pair) Interrupt() { _ = p.events.Close() }

// Close unmaps the memory only after the queue pair is gone, so the adapter cannot write late data to it.
func (p *pair) Close() {
	if p.unwatch != nil {
		p.unwatch()
		p.Interrupt()
	}
	C.pair_destroy(&p.c.pair)
	if p.memory != nil {
		_ = unix.Munmap(p.memory)
	}
	p.device.release()
}
