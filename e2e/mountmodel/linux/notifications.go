package linux

import (
	"math"
	"slices"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// Offers implements mount.Kernel.
func (k *Kernel) Offers(capability uint64) bool {
	return capability == fuse.CAP_DIRECT_IO_ALLOW_MMAP && k.cfg.MapsDirect
}

// Minor implements mount.Kernel.
func (k *Kernel) Minor() uint32 { return k.cfg.Minor }

// ProcessEnded cancels the notifications that have yet to begin. Notifications that already wait in the
// kernel continue. A standby takes over only when each thread of the former process is gone or waits.
func (k *Kernel) ProcessEnded() { k.crashes++ }

// notify runs a notification, unless the kernel does not hold its inode.
func (k *Kernel) notify(what string, node uint64, run func(*inode)) {
	crashes := k.crashes
	k.cfg.Delay(Notification)
	if in := k.inodes[node]; in != nil && crashes == k.crashes {
		k.cfg.Trace("%s begins", what)
		run(in)
		k.cfg.Trace("%s ends", what)
	}
	k.cfg.Delay(Notification)
}

// Invalidate implements mount.Kernel. An invalidation of only the attributes is not delayed. The mount
// holds its mutex during that call, so a delay would just stall all requests together.
func (k *Kernel) Invalidate(node uint64, offset, length int64) {
	if offset < 0 {
		if in := k.inodes[node]; in != nil {
			in.invalidate()
		}
		return
	}
	end := int(offset + length)
	if length == 0 {
		end = math.MaxInt
	}
	k.notify("an invalidation", node, func(in *inode) {
		in.invalidate()
		in.drop(int(offset), end)
	})
}

// ExpireName implements mount.Kernel.
func (k *Kernel) ExpireName(dir uint64, last string) {
	k.notify("the expiry of "+last, dir, func(*inode) {
		if d := k.dentries[name{dir, last}]; d != nil {
			d.validUntil = time.Time{}
		}
	})
}

// Store implements mount.Kernel for an unreadable buffer, which the mount passes in order to raise the
// size. It raises the size and waits for the page's lock, but copies no data (store-raises-size in
// coherence/doc.go).
func (k *Kernel) Store(node, offset uint64, data []byte) {
	k.notify("a store", node, func(in *inode) {
		if end := int(offset) + len(data); end > in.size {
			in.wrote(end)
		}
		k.unlock(&in.lockPage(int(offset) / k.cfg.PageSize).locked)
	})
}

// Retrieve implements mount.Kernel for a range within one page.
func (k *Kernel) Retrieve(node, offset uint64, length uint32) (data []byte, ok bool) {
	k.notify("a retrieval", node, func(in *inode) {
		ok = true
		p, n := in.pages[int(offset)/k.cfg.PageSize], min(int(length), in.size-int(offset))
		if p != nil && p.valid && n > 0 {
			data = slices.Clone(p.data[int(offset)-p.offset:][:n])
		}
	})
	return data, ok
}

// AwaitWriteBacks implements mount.Kernel.
func (k *Kernel) AwaitWriteBacks(node uint64) {
	k.notify("a wait for write-backs", node, func(*inode) {
		last := k.unique
		k.until(func() bool { return len(k.writeBacks) == 0 || k.writeBacks[0] > last })
	})
}

// AwaitEarlierAppends implements mount.Kernel.
func (k *Kernel) AwaitEarlierAppends(node, unique uint64) {
	k.notify("a wait for appends", node, func(*inode) {
		k.until(func() bool { return len(k.appends) == 0 || k.appends[0] >= unique })
	})
}

// AwaitWriteCall implements mount.Kernel (inode-lock).
func (k *Kernel) AwaitWriteCall(node uint64) {
	k.notify("a wait for the inode's lock", node, func(in *inode) {
		k.until(func() bool { return !in.locked })
	})
}
