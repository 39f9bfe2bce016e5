// Package executable chooses the program that a mount runs. Its rule is that root never runs a program that another user can
// replace. A program is therefore run in one of three ways:
//
//   - by its path, if only root can change the file and each directory on the way to it;
//   - through a descriptor, if only root can change the file;
//   - as a copy in memory otherwise. Linux blocks writes to a running program, except those of another NFS client.
//
// The last two apply only to a file that root is running already, and so has chosen itself.
package executable
