// Package index keeps a device's shard and stripe records in Pebble, in the formats of package
// format. Any failure of Pebble fails the device instead of the process, and an index that
// cannot be read is reported as corrupt, never as empty. Safe for concurrent use.
package index
