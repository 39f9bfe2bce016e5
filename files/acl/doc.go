// Package acl has the POSIX access control lists of files and directories, with the rules that Linux applies to them.
// It does no I/O.
//
// # Format
//
// An [ACL] is the value of Linux's extended attribute, so a mount passes it to the kernel unchanged. The index and the
// messages have the same bytes. All numbers are little-endian.
//
//	0  the version, 2; 32 bits
//	4  the entries, of 8 bytes each:
//	   0  the tag; 16 bits
//	   2  the rights; 16 bits
//	   4  the ID of a named user or group, and otherwise 0xffffffff; 32 bits
//
// # Access ACLs and modes
//
// Three entries of an access ACL repeat the inode's mode: those of the owner, of the mask, and of the others. An inode
// keeps its access ACL without the rights in these three, and [ACL.WithMode] supplies them. So the two cannot disagree,
// a chmod changes no ACL, and all files that have inherited from one default ACL have equal ACLs.
package acl
