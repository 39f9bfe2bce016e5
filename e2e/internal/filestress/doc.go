// Package filestress runs random file operations from several processes on each of several mounts, and checks
// their history against the guarantees in docs/files.md. It uses system calls only, so it also runs on a local
// directory, which checks the checker.
//
// A run is a series of rounds, each in a fresh directory with a few shared names. The seed fixes each
// process's choices, but not the order in which the processes run.
//
// # What is checked
//
//   - Errors: each call fails only as it could on a local disk, or with EBUSY after it has waited for another
//     node's writer.
//   - Names: opens, stats, renames and removals are linearizable.
//   - Content: no read, mapped page or size is older than a change that it must see. It must see the changes
//     of its own node, and those that another node had closed, synced or renamed before the file was opened.
//     A descriptor that can write must see all earlier changes, because a file has one writer.
//   - Appends: two appends get the same place only if a truncation can have come between them.
//
// The checker excuses one fault of newer kernels, which kernel.go describes.
package filestress
