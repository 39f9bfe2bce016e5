package fusemount

import (
	"os"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Kernel is the other end of a mount. It is safe for concurrent use, and does nothing once the
// mount has ended.
type Kernel struct {
	// Device is that of the Connection.
	Device string

	device   *os.File
	settings fuse.InitIn
	arrivals *arrivals
	// backlogServed is closed when the file system has received the write-backs that the interim server has
	// acknowledged. It is nil if there is no interim server.
	backlogServed <-chan struct{}
}

// Connected is a file system that needs its Kernel. It gets the Kernel before the first request.
type Connected interface{ Connect(*Kernel) }

// Offers reports whether the kernel has one of the capabilities fuse.CAP_*.
func (k *Kernel) Offers(capability uint64) bool { return k.settings.Flags64()&capability != 0 }

// Minor returns the minor version of the kernel's protocol.
func (k *Kernel) Minor() uint32 { return k.settings.Minor }

// Invalidate makes the kernel drop a node's attributes, and unless offset is negative the pages of
// a range. A length of 0 reaches to the end. It waits for pages that are locked.
func (k *Kernel) Invalidate(node uint64, offset, length int64) {
	body := fuse.NotifyInvalInodeOut{Ino: node, Off: offset, Length: length}
	_ = k.send(0, -fuse.NOTIFY_INVAL_INODE, bytesOf(&body)) // The kernel may have forgotten the node.
}

// ExpireName makes the kernel look a name up again before its next use. It waits for the directory's
// lock. Linux before 6.2 drops the name instead, which also detaches any mount on it.
func (k *Kernel) ExpireName(dir uint64, name string) {
	const expireOnly = 1
	body := fuse.NotifyInvalEntryOut{Parent: dir, NameLen: uint32(len(name)), Flags: expireOnly}
	_ = k.send(0, -fuse.NOTIFY_INVAL_ENTRY, bytesOf(&body), []byte(name+"\x00")) // The kernel may have forgotten it.
}

// Store makes the kernel put bytes into a node's pages.
func (k *Kernel) Store(node, offset uint64, data []byte) {
	body := fuse.NotifyStoreOut{Nodeid: node, Offset: offset, Size: uint32(len(data))}
	_ = k.send(0, -fuse.NOTIFY_STORE_CACHE, bytesOf(&body), data) // The kernel may have forgotten the node.
}

// AwaitWriteCall waits for the end of the system call, if any, that is currently writing a regular file.
// It asks the kernel to drop a name from the file. The kernel takes the inode's lock before it
// refuses that, except in Linux 6.19 to early 7.1, where this does not wait.
func (k *Kernel) AwaitWriteCall(node uint64) {
	body := fuse.NotifyInvalEntryOut{Parent: node, NameLen: 1}
	_ = k.send(0, -fuse.NOTIFY_INVAL_ENTRY, bytesOf(&body), []byte("-\x00")) // It fails with ENOTDIR.
}

// reply answers a request. The kernel rejects the reply if it has aborted the request, which the mount can
// ignore.
func (k *Kernel) reply(unique uint64, status fuse.Status, parts ...[]byte) {
	_ = k.send(unique, -int32(status), parts...)
}

// awaits reports whether the kernel still waits for the reply to a request. If a signal has
// interrupted that request, the kernel then resends the interrupt.
func (k *Kernel) awaits(unique uint64) bool {
	const interruptBit = 1
	err := k.send(unique|interruptBit, -int32(fuse.EAGAIN))
	return err == nil || err == unix.EINVAL // EINVAL means that the request was not interrupted.
}

// send writes one message. A notification has the request number 0, and its kind as the status.
func (k *Kernel) send(unique uint64, status int32, parts ...[]byte) error {
	header := &fuse.OutHeader{Length: outHeaderBytes, Status: status, Unique: unique}
	for _, part := range parts {
		header.Length += uint32(len(part))
	}
	return k.write(append([][]byte{bytesOf(header)}, parts...)...)
}

func (k *Kernel) write(parts ...[]byte) (writeErr error) {
	conn, err := k.device.SyscallConn()
	if err != nil {
		return err
	}
	if err := conn.Control(func(fd uintptr) { _, writeErr = unix.Writev(int(fd), parts) }); err != nil {
		return err
	}
	return writeErr
}

const outHeaderBytes = uint32(unsafe.Sizeof(fuse.OutHeader{}))

// bytesOf returns the memory of one of the protocol's structures.
func bytesOf[T any](message *T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(message)), unsafe.Sizeof(*message))
}

// copyOf returns the structure at the start of a request. Fields that an older kernel does not send
// are zero.
func copyOf[T any](request []byte) *T {
	message := new(T)
	copy(bytesOf(message), request)
	return message
}
