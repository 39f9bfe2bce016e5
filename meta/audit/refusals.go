package audit

import (
	"context"
	"errors"

	"strake/internal/errs"
)

// maskedDenial is a denial that is reported as another error kind, so that the caller does not learn what exists.
type maskedDenial struct{ error }

func (d maskedDenial) Unwrap() error { return d.error }

// AsDenial makes the log record an error as a denial, whatever its kind.
func AsDenial(err error) error { return maskedDenial{err} }

func isDenial(failure error) bool {
	kind := errs.KindOf(failure)
	return kind == errs.PermissionDenied || kind == errs.Unauthenticated || kind != errs.OK && errors.As(failure, &maskedDenial{})
}

// Claimant is what the cell knows about an anonymous caller whose certificate or token was once valid.
type Claimant struct {
	Certificate string   // ROLE/NAME; empty for a token
	Tenants     []string // the tenants whose logs record its refused calls
}

type claimantKey struct{}

// WithClaimant returns the context in which to record a refused call of an anonymous caller.
func WithClaimant(ctx context.Context, c Claimant) context.Context {
	return context.WithValue(ctx, claimantKey{}, c)
}

func claimantOf(ctx context.Context) Claimant {
	c, _ := ctx.Value(claimantKey{}).(Claimant)
	return c
}

// noticesOfRefusal returns a copy of a failed call's entry for each tenant of its claimant.
func noticesOfRefusal(ctx context.Context, e entry) (list []entry) {
	for _, tenant := range claimantOf(ctx).Tenants {
		list = append(list, e.noticeFor(tenant))
	}
	return list
}
