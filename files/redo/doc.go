// Package redo is the log of a file's changes since its last commit. With it, a node can commit
// those changes after it has lost its session, its data volume or its process. The package does no
// I/O and keeps no time.
//
// # Invariants
//
//	R1  A complete log, applied to the version that it is based on, gives the file's present content.
//	R2  A log only grows until the next commit, so each change is saved by one append.
//	R3  A commit is recorded before it is sent, and covers all changes in the log.
//
// # Format
//
// A mount passes its logs to the process that takes over, so later releases must read them. A log
// is a sequence of records, in which all numbers are unsigned varints:
//
//	| kind | a | b | c | d | length of data | data |
//
//	kind          a        b       c        d       data
//	1 base        version  since   size
//	2 write       offset   thread  ctime    mtime   the bytes
//	3 resize      size     thread  ctime    mtime
//	4 attributes           thread  ctime            as the node has encoded them
//	5 receipt     request  offset  length
//	6 commit      session  volume  address  mtime
//	7 gap
package redo
