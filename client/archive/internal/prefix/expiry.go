package prefix

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Expiry is the date on which one archive is removed. The origin keeps it from applying to a later archive of that name.
type Expiry struct {
	Origin format.Origin `json:"origin"`
	At     time.Time     `json:"at"`
}

// Expiries holds the expiry dates under one volume's name, by snapshot.
type Expiries map[string]Expiry

func (p Prefix) expiryDir(tenant string) string { return p.Dir + tenant + "/_expiry/" }

func decodeExpiries(data []byte) (e Expiries, _ error) {
	if json.Unmarshal(data, &e) != nil {
		return nil, errs.New(errs.Corrupt, "", "the dates of expiry are malformed")
	}
	return e, nil
}

// Expiries returns a tenant's expiry dates by volume. Unreadable dates count as unset, so their archives stay.
func (p Prefix) Expiries(ctx context.Context, tenant string) (map[string]Expiries, error) {
	all := map[string]Expiries{}
	err := p.each(ctx, p.expiryDir(tenant), func(volume string) error {
		if layout.CheckName("", volume) != nil {
			return nil
		}
		err := p.read(ctx, p.expiryDir(tenant)+volume, func(data []byte) (err error) {
			all[volume], err = decodeExpiries(data)
			return err
		})
		if repo.IsUnreadable(err) {
			return nil
		}
		return err
	})
	if errors.Is(err, errs.PermissionDenied) {
		return all, nil
	}
	return all, err
}

// PutExpiries replaces the expiry dates under a volume's name.
func (p Prefix) PutExpiries(ctx context.Context, n layout.VolumeName, e Expiries) error {
	key := p.expiryDir(n.Tenant) + n.Volume
	data, err := json.Marshal(e)
	if err != nil {
		return errs.As(err, errs.InvalidArgument, "")
	}
	if err = p.Objects.Put(ctx, key, data); err == nil && len(e) == 0 {
		_ = p.Objects.Delete(ctx, key) // credentials that may not delete leave an empty object
	}
	return err
}
