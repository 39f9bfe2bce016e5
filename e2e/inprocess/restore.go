package inprocess

import (
	"bytes"
	"context"
	"os"
	"path/filepath"

	"strake/internal/vfs/memfs"
	"strake/meta"
)

// BackUp writes a backup of the metadata into a directory. restore puts it in place of the only metadata server, and
// restarts some chunk servers. known must include every chunk server in the backup, because the restored
// service would otherwise accept what a still-running server reports.
func (c *Cell) BackUp(dir string, known []*Chunkd) (restore func()) {
	c.t.Helper()
	var b bytes.Buffer
	file := filepath.Join(dir, "backup")
	_, err := c.Dial().Backup(context.Background(), &b)
	if err == nil {
		err = os.WriteFile(file, b.Bytes(), 0o600)
	}
	if err != nil {
		c.t.Fatalf("back up the metadata: %v", err)
	}
	return func() {
		c.t.Helper()
		m := c.Metas[0]
		if err := m.Stop(); err != nil {
			c.t.Fatalf("stop the metadata server: %v", err)
		}
		KillAll(known...)
		m.disk = memfs.New(memfs.Options{})
		cfg := meta.Config{Policy: c.Policy, Advertise: m.address, FS: m.disk, Raft: quickRaft, Logger: c.logger("restore")}
		if _, err := meta.Restore(context.Background(), cfg, meta.Restoration{File: file, Yes: true}); err != nil {
			c.t.Fatalf("restore the metadata: %v", err)
		}
		m.Start()
		for _, s := range known {
			s.Restart()
		}
	}
}
