package filework

import (
	"syscall"

	"strake/files"
	"strake/files/node"
)

// CheckReplaced runs while the disaster's node still reaches a name server that has been replaced. A new node, which
// knows only the successor, makes a directory. The first node must not get ENOENT for that directory.
func (d *Disaster) CheckReplaced() {
	const name = "made-by-the-successor"
	if _, err := d.start(d.cell).fs.Mkdir(background, files.RootInode, name, 0o755, node.Creator{}); err != nil {
		return // The cell lacks a server meanwhile.
	}
	switch _, err := d.fs.Lookup(background, files.RootInode, name); err {
	case nil:
		d.Rare("a lookup by a node of a replaced name server")
	case syscall.ENOENT:
		d.Fail("F-replaced: a node misses a directory that was made through a newer name server")
	}
}
