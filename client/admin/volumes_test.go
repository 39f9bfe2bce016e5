package admin

import (
	"testing"
	"time"

	"strake/client/internal/digest"
	"strake/client/internal/session"
	"strake/internal/errs"
)

// The Client's session has no connection, so a request that gets past validation panics.
func TestInvalidArgumentsAreRefusedLocally(t *testing.T) {
	s := &session.Session{}
	c, ctx := &Client{session: s, tags: digest.Tags{Session: s}}, t.Context()
	create := func(name string, o VolumeOptions) error { _, err := c.CreateVolume(ctx, name, o); return err }
	resize := func(size int64) error { _, err := c.ResizeVolume(ctx, "v", size, true); return err }
	_, reserve := c.Reserve(ctx, Reservation{Job: "j", TTL: -time.Second}, false)
	_, renew := c.RenewReservation(ctx, "j", time.Microsecond)
	for name, err := range map[string]error{
		"an empty name":          create("", VolumeOptions{Size: 4096}),
		"a snapshot's name":      create("v@s", VolumeOptions{Size: 4096}),
		"a negative size":        create("v", VolumeOptions{Size: -4096}),
		"data without parity":    create("v", VolumeOptions{Size: 4096, K: 4}),
		"too many data shards":   create("v", VolumeOptions{Size: 4096, K: 17, M: 1}),
		"an unaligned size":      resize(4097),
		"a size of zero":         resize(0),
		"removing a snapshot":    c.RemoveVolume(ctx, "v@s", false),
		"a volume for snapshot":  c.RemoveSnapshot(ctx, "v"),
		"a negative TTL":         reserve,
		"a TTL that rounds to 0": renew,
	} {
		if errs.KindOf(err) != errs.InvalidArgument {
			t.Errorf("%s: %v", name, err)
		}
	}
}
