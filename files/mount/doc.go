// Package mount exposes a node.FS through FUSE. It decodes the kernel's requests, calls the node, and
// carries out what package coherence decides. That package names the kernel's behaviors and the
// mount's rules, and comments here use those names.
//
// The kernel checks permissions and ACLs, and serves pipes and sockets. It also keeps the locks of
// directories, and all locks if the node does not share them. A snapshot needs none of the rules:
// see snapshot.go.
//
// No request fails with ESTALE, except the first attempt of an open, and a read after a lost
// session. A request that names a removed inode is answered as if it had come just before the removal.
//
// # Waiting for the kernel
//
// A notification can wait for a page or an inode that a request keeps locked. So notifications run
// as background tasks, and a request that needs one waits for it by the rules in kernelwaits.go.
//
// # Other processes
//
// Another process can take the mount over. For a planned restart, suspend.go hands it all of the mount's state, so the
// rules continue to hold. For a crash, records.go keeps a ledger of the open files, which shows which of them have lost
// changes or locks. Of the other inodes, the next process knows only the cached names. When it first sees
// such an inode, it assumes that the inode has changed without the kernel's knowledge.
package mount
