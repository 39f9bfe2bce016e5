package simclient

import (
	"context"

	"strake/client/admin"
	"strake/client/internal/digest"
)

// command runs a command of package admin. None of the simulated commands reads a tag or shrinks a volume.
func (c *Client) command(run func(context.Context, *admin.Client) error) error {
	a := admin.New(c.volumes.Session, c.volumes.Takeover, digest.Tags{Session: c.volumes.Session}, nil)
	return c.timed(func(ctx context.Context) error { return run(ctx, a) })
}

// CreateSnapshot takes a snapshot of a volume.
func (c *Client) CreateSnapshot(volume, name string) error {
	return c.command(func(ctx context.Context, a *admin.Client) error {
		return errOf(a.CreateSnapshots(ctx, volume+"@"+name))
	})
}

// RemoveSnapshot removes a snapshot, or hides it while something depends on it.
func (c *Client) RemoveSnapshot(volume, name string) error {
	return c.command(func(ctx context.Context, a *admin.Client) error { return a.RemoveSnapshot(ctx, volume+"@"+name) })
}

// CloneVolume creates a volume from a snapshot.
func (c *Client) CloneVolume(volume, snapshot, to string) error {
	return c.command(func(ctx context.Context, a *admin.Client) error {
		return errOf(a.CloneVolume(ctx, volume+"@"+snapshot, to))
	})
}

// FlattenVolume asks for a clone to become independent of its origin.
func (c *Client) FlattenVolume(volume string) error {
	return c.command(func(ctx context.Context, a *admin.Client) error { return errOf(a.FlattenVolume(ctx, volume, false)) })
}

// RemoveVolume removes a volume permanently.
func (c *Client) RemoveVolume(volume string) error {
	return c.command(func(ctx context.Context, a *admin.Client) error { return a.RemoveVolume(ctx, volume, true) })
}

// RollbackVolume resets a volume to a snapshot; force evicts its writer.
func (c *Client) RollbackVolume(volume, snapshot string, force bool) error {
	return c.command(func(ctx context.Context, a *admin.Client) error {
		_, _, err := a.RollbackVolume(ctx, volume+"@"+snapshot, force)
		return err
	})
}

func errOf[T any](_ T, err error) error { return err }
