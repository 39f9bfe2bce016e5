// Package filesys reads and writes the files of a strake file system, and mounts it. client.Cell creates and
// removes file systems, and docs/reference/files.md has their guarantees.
//
//	fsys, err := filesys.Open(ctx, cell, "runs", filesys.Options{})
//	err = fsys.MkdirAll(ctx, "llama", 0o755)
//	f, err := fsys.OpenFile(ctx, "llama/step-100.pt", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
//	_, err = io.Copy(f.Stream(ctx), source)
//	err = f.Close(ctx) // durable, and visible on all nodes
//	data, err := fs.ReadFile(fsys.FS(ctx), "llama/step-100.pt")
//
// The methods of [FS] and [File] take a context. [FS.FS] and [File.Stream] bind one, and so offer
// the standard interfaces of packages io/fs and io.
//
// Paths begin at the top of the file system. A call waits for the name server until its context ends.
//
// # Errors
//
// The error for a path is an *fs.PathError, which holds either a syscall.Errno or an error of package
// client. Both match fs.ErrNotExist, fs.ErrExist and fs.ErrPermission in errors.Is. An errno does not
// match a kind such as client.ErrNoSpace, so use [KindOf] to test for those.
package filesys
