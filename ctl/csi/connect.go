package csi

import (
	"context"
	"errors"
	"os"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
)

// registerTimeout is how long NodeGetInfo waits for a cell whose ID it has saved.
const registerTimeout = 2 * time.Second

// connect sets n.cell on first use. Only the calls that need the cell run it (I7 in doc.go).
func (n *node) connect(ctx context.Context) error {
	unlock, err := n.locks.lock(ctx, "") // no volume has this key
	if err != nil {
		return err
	}
	defer unlock()
	if n.cell != nil {
		return nil
	}
	cell, err := n.dial(ctx)
	if err != nil {
		return err
	}
	n.cell = cell
	if saved, _ := os.ReadFile(n.cellFile); string(saved) != cell.ID() {
		if err := replaceFile(n.cellFile, cell.ID()); err != nil {
			n.log.Warn("saving the cell's ID failed; a restart will need the cell", "err", err)
		}
	}
	return nil
}

// disconnect must run after all calls have ended.
func (n *node) disconnect() {
	if n.cell != nil {
		n.cell.Abandon() // it has written nothing, and Close would wait for a cell that is down
	}
}

// NodeGetInfo must work without the cell, because kubelet makes no other call until it succeeds.
func (n *node) NodeGetInfo(ctx context.Context, _ *spec.NodeGetInfoRequest) (*spec.NodeGetInfoResponse, error) {
	saved, _ := os.ReadFile(n.cellFile) // a new node has no such file, and nothing to unmount
	cell := string(saved)
	if cell != "" {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, registerTimeout)
		defer cancel()
	}
	switch err := n.connect(ctx); {
	case err == nil:
		cell = n.cell.ID()
	case cell == "":
		return nil, err
	default:
		n.log.Warn("the cell is unreachable; volumes can only be unmounted", "err", err)
	}
	return &spec.NodeGetInfoResponse{NodeId: nodeID(cell, n.name)}, nil
}

// replaceFile writes a file atomically.
func replaceFile(path, text string) error {
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		return errors.Join(err, os.RemoveAll(path+".new"))
	}
	return os.Rename(path+".new", path)
}
