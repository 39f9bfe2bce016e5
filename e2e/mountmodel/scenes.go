package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"strake/e2e/mountmodel/linux"
	"strake/files"
	"strake/files/node"
)

// scene is a test scenario: a set of programs, with checks of what they read and of what they leave in the
// files.
type scene struct {
	name string
	play func(*world)
}

func scenes() []scene {
	return []scene{
		{"slots", playSlots}, {"growth", playGrowth}, {"log", playLog},
		{"locks", playLocks}, {"opens", playOpens}, {"tail", playTail},
		{"truncation", playTruncation}, {"watcher", playWatcher},
		{"rotation", playRotation}, {"directories", playDirectories}, {"database", playDatabase},
		{"status", playStatus}, {"leases", playLeases}, {"jobs", playJobs}, {"takeovers", playTakeovers}, {"losses", playLosses},
	}
}

// file is the name of the file that a scene's programs share.
const file = "f"

// create makes a file in the top directory, bypassing the kernels.
func (w *world) create(name string, content []byte) files.Inode {
	ctx := context.Background()
	h, err := w.outside.CreateFile(ctx, files.RootInode, name, 0o666, node.Creator{})
	must(err)
	_, err = h.WriteAt(ctx, content, 0)
	must(err)
	must(h.Close(ctx))
	a, _ := h.Attr()
	return a.Inode
}

// committed returns a file's content, bypassing the kernels.
func (w *world) committed(inode files.Inode) []byte {
	ctx := context.Background()
	h, err := w.outside.Open(ctx, inode, false)
	must(err)
	a, _ := h.Attr()
	content := make([]byte, a.Size)
	_, err = h.ReadAt(ctx, content, 0)
	must(err)
	must(h.Close(ctx))
	return content
}

// with opens a file, uses it and closes it. It reports whether the open and the close have
// succeeded.
func (w *world) with(t linux.Thread, path string, flags int, use func(*linux.File)) bool {
	f, err := t.Open(path, flags)
	if !w.ok(err) {
		return false
	}
	use(f)
	return w.ok(f.Close())
}

func filled(value byte, length int) []byte { return bytes.Repeat([]byte{value}, length) }

// runs describes bytes as runs of equal ones.
func runs(data []byte) string {
	var parts []string
	for len(data) > 0 {
		n := 1
		for n < len(data) && data[n] == data[0] {
			n++
		}
		parts, data = append(parts, fmt.Sprintf("%d*%d", n, data[0])), data[n:]
	}
	return "[" + strings.Join(parts, " ") + "]"
}
