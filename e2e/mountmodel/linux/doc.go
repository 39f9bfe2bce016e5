// Package linux is a model of the kernel's side of a FUSE mount. It turns system calls into
// requests for a fuse.RawFileSystem, keeps the caches that Linux keeps, and obeys notifications.
//
// It implements the facts that package coherence lists, and its comments use their names. It calls
// Config.Delay wherever a real thread can stall: before a request arrives, before its reply is
// applied, before and after a notification, and between the steps that share no lock.
//
// It leaves out permissions, read-ahead, large folios, signals and the forgetting of inodes. All
// its tasks must run on one fiber.Runtime, so it needs no mutex.
package linux
