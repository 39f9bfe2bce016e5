package client

import (
	"context"

	"strake/internal/errs"
)

// ShareTag lets tenants read and clone a tag. It copies nothing, so the recipients get access to the segments that
// hold the tag. If those also hold data that was overwritten or discarded before the tag was created, a modified client
// could read that, and ShareTag fails with ErrConflict. Other errors: ErrNotFound, ErrInvalidArgument, ErrTooLarge,
// and those of OpenSnapshot.
func (c Cell) ShareTag(ctx context.Context, name string, tenants ...string) (SharedTag, error) {
	if err := c.checkNoHistory(ctx, name); err != nil {
		return SharedTag{}, errs.Wrap(err, "share tag %s", name)
	}
	return c.ShareTagWithHistory(ctx, name, tenants...)
}

// ShareTagWithHistory is ShareTag without the check for earlier data.
func (c Cell) ShareTagWithHistory(ctx context.Context, name string, tenants ...string) (SharedTag, error) {
	return c.Client.ShareTag(ctx, name, tenants...)
}

func (c *Cell) checkNoHistory(ctx context.Context, name string) error {
	tag, err := c.OpenSnapshot(ctx, name)
	if err != nil {
		return err
	}
	defer tag.Close() // It is only read, so an error loses nothing.
	offset, found, err := tag.h.FindHistory(ctx)
	if found {
		return errs.New(errs.Conflict, "", "the recipients could also read data that was overwritten or removed before the tag was created, such as the block at offset %d", offset).
			WithHint("share a copy instead: strake volume export %s - | strake volume import COPY - --create --size %d && strake tag create COPY@TAG\nor add --yes to share that data too", name, tag.Size())
	}
	return err
}
