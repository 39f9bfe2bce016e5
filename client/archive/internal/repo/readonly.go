package repo

import (
	"context"

	"strake/internal/errs"
)

// ReadOnly is a store in which nothing can be changed, whatever its credentials allow.
type ReadOnly struct{ Objects }

// Put implements Objects.
func (ReadOnly) Put(context.Context, string, ...[]byte) error { return errs.ReadOnly }

// PutNew implements Objects.
func (ReadOnly) PutNew(context.Context, string, []byte) error { return errs.ReadOnly }

// Delete implements Objects.
func (ReadOnly) Delete(context.Context, string) error { return errs.ReadOnly }
