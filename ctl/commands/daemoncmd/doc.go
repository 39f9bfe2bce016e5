// Package daemoncmd implements the commands that run servers (dev, meta and chunkd),
// and those that back up, restore and change the metadata servers.
package daemoncmd
