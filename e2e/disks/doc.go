// Package disks keeps the disks of server processes in the test's own process, in memory and behind a socket.
// A test can then cut their power, fill them, make them read-only, make them hang or corrupt them, which it
// cannot do to a real file system. A SIGKILL alone proves nothing about fsync, because the kernel keeps
// unsynced data.
//
// A Host listens on a Unix socket and holds Disks by name, each a memfs.FS behind a vfs.Fault. In the server
// process, Dial returns a vfs.FS that sends every call over the socket. The following holds:
//
//   - A call that was answered has taken effect on the disk as it was before the next power cut. A call in
//     flight at a cut has taken effect fully, in part or not at all.
//   - A disk has one session, which belongs to the process that opened it last. Its locks and files end with
//     the process.
//
// A call is one request and one reply, encoded with gob. A connection carries one call at a time, so a
// session has as many connections as it has calls in flight. All methods are safe for concurrent use.
package disks
