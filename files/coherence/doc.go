// Package coherence decides what a mount must do so that the kernel's caches show a shared file as
// it is. It is pure: an [Inode] takes events and returns decisions, and package mount sends the
// notifications and does the waiting. Nothing here is safe for concurrent use.
//
// The kernel is not a passive cache. It seeks, appends and ends reads by the size that it holds,
// and it does not apply every reply. So its behavior is part of the protocol. Each [Rule] addresses some of
// the facts below, and comments refer to both by name. Command mountmodel models the facts in code, and shows
// that each rule is needed.
//
// One principle overrides the rules: a timeout may delay or fail a call, but never loses or
// misplaces acknowledged bytes. files/fusemount/README.md lists the cases that the kernel leaves open.
//
// # What the kernel does
//
//   - cached-attributes: It holds an inode's attributes for the time that the reply gave, counted
//     from when it applies the reply. Afterwards it asks again before an open, a stat, a read or a seek
//     to the end. It never asks before a write or a page fault.
//   - cached-acls: It holds an inode's ACLs without a time limit. It drops them on an invalidation, before it asks for the
//     attributes, and when it has looked up a name again. The lookup of a name that it does not hold leaves them as they are.
//   - discarded-replies: The thread that sent a request applies the reply, after any delay. The
//     kernel discards the attributes in a reply if it has touched the inode since it sent the
//     request: by another reply, by a write, or on an invalidation. So an old reply that is applied
//     late makes it discard a newer one. It always applies the replies to CREATE and SETATTR.
//   - late-drop: It drops a file's pages when it sees another size or time, and after an open that
//     does not keep them. It does so after the reply, while other threads go on.
//   - split-writes: It may cut a write into pieces almost anywhere, and does not mark the last one.
//     It sends them one at a time, except with O_DIRECT or with asynchronous direct I/O.
//   - inode-lock: It holds the inode's lock for a whole write or truncation. The invalidation of a
//     name takes its parent's lock even if that is a file, except in Linux 6.19 to early 7.1.
//   - anonymous-write-back: It writes mapped pages back on behalf of no process, and waits for that
//     where no signal can end the wait.
//   - one-restart: After ESTALE it restarts a system call from the path, but only once.
//   - failed-lookup: It takes a failed lookup to mean that the name is gone, and detaches the
//     mounts below it.
//   - one-parent: It keeps a directory in one place, and resolves ".." by itself. If a lookup finds
//     the directory under another parent, it tries to move it. That fails with ESTALE during any
//     rename between directories, and with ELOOP if it would make a cycle.
//   - early-unlock: It unlocks the pages of a write before the reply, except a last page of which
//     it has only a part. It can drop them and read them again meanwhile, and keeps what that read
//     returns. It can also write a dirty one back, with the new bytes, before it sends the write.
//   - store-raises-size: When the mount stores bytes in its pages, it first raises the file's size
//     to their end, even during a write. Only then does it lock the page and copy them.
//   - late-size-check: A read takes its pages first, and looks at the size then. If the file grows
//     meanwhile by other means than a write into those pages, the read returns the zeros that
//     follow the old end in its page, even if that page was dropped.
//   - cropped-write-back: It writes a mapped page back only up to the size that it holds. Since
//     Linux 6.17, it also zeroes the rest of that page.
//   - tail-zeroing: After it has applied a reply that changes the size, it zeroes the rest of the
//     last page. Except for SETATTR, it does so without the inode's lock. If a write has put bytes
//     there meanwhile, they may reach the mount as zeros.
//   - late-write-back: Before Linux 6.16, it writes back a copy of a mapped page, and can drop the
//     page before the mount has that request. It reads the page again, and sends a write to it,
//     only after the reply. It holds such a request outside its queue during a truncation, an fsync
//     or a full window of read-ahead.
//   - late-release: It reports the last close of an open file after that call has returned, and may
//     give the file's lock owner to another open file before then. Package advisory handles this.
//
// The rules rely on nothing newer than Linux 5.8.
package coherence
