// Package backup defines the format of a metadata backup: the cell's ID, the time, a
// snapshot of the state and a checksum. It does not interpret the snapshot or open
// files.
//
// A backup, little-endian, version 1, frozen:
//
//	0        8         12       16       n = 16+length        end-32
//	| magic  | version | length | about ... | snapshot ...    | SHA-256 |
//
// About is JSON. The checksum covers everything before it. A truncated or corrupt backup is refused
// before any of it is used.
package backup
