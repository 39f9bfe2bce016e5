// Package names is the state of a file system, as rows of a kv.Tree. It does no I/O and keeps no time.
//
// A State changes in transactions, each of which advances its clock. Take returns their entries for
// the log, and a View that no later change affects.
//
// # Rows
//
// A key is a letter and numbers, and a value is numbers; either may end in text. A number below 248 is one
// byte. Any other is the byte 247+n and n bytes, big-endian, so keys sort by their numbers. Numbers that
// a value lacks are 0. Addresses and counts are in blocks.
//
//	H                      the clock, the last inode, the last volume, the blocks of all files, the names, [format], {the last ACL}
//	i inode                mode, uid, gid, size, blocks, extents, version, parent, writer, stage, mtime, mtime^ctime, mtime^atime,
//	                       [its names less one, the bytes of its extended attributes],
//	                       ctime^(the time of its close), only while a cache hides a closed file,
//	                       {project, the bytes of its ACLs, access ACL, default ACL, 1 if it is its project's top}
//	e dir NAME             inode, mode>>12
//	l inode                TARGET
//	t inode NAME           [VALUE: an extended attribute]
//	c number               {ACL: see package acl}
//	p project              {top directory, limit of bytes, limit of names, 1 if it shares files: the quota of a directory}
//	q project dir          {NAME: the inodes after that name have yet to be labelled}
//	x inode end            count, volume, address, born: an extent, by the block after it
//	o version inode        dir, NAME: the files of a cache, oldest first
//	s session              OWNER
//	r session slot         number, REPLY (protobuf)
//	n session              nothing: the session shares its locks; 1: it has expired, and its locks have lapsed
//	k session inode        the clock at which it took the write lock
//	a inode session        kind, flags, owner, first, last, pid, and the same for each further advisory lock
//	b session inode        nothing: the session has that row of advisory locks
//	w session volume       the clock of its last grant
//	v volume               owner, next address, blocks in x, g and h, epoch, seq, retired
//	u volume end           start: granted, and not claimed by a commit
//	g dead volume address  count, born, inode: garbage that an open file or a snapshot may need
//	h snapshot volume address  count, born, dead: garbage that this snapshot needs
//	d volume address       count: to be discarded
//
// What is in brackets belongs to format version 2, and so do inodes of pipes and sockets. What is in braces belongs to version 3.
// Release 0.3.0 ignores the rows n, a
// and b, which mean nothing in a snapshot. Releases 0.4.0 and 0.5.0 ignore the value of n, and remove all three
// if their session has ended. Releases before 0.5.0 ignore the time of a close.
//
// Rows that contradict each other give wrong answers or errors, but no panic and no endless loop. Check finds them.
package names
