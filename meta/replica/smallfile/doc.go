// Package smallfile stores one small value in a file that is replaced atomically. A read returns the value that was
// written last, the one before it, or an error.
//
//	0        8        12       16
//	| magic  | crc32c | length | body ... |
//
// The CRC covers the length and the body. The new file is written and synced beside the old one and
// then renamed over it, so a crash leaves one of the two. The caller must ensure that a file has one
// writer at a time. The format is frozen.
package smallfile
