package prefix

import (
	"cmp"
	"context"
	"errors"
	"io"
	"path"
	"slices"
	"strings"

	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/s3"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Prefix is the part of a bucket that holds the archives of a cell.
type Prefix struct {
	Objects repo.Objects
	Dir     string // empty, or ends in a slash
	Keys    crypt.Keys
	Codec   *repo.Codec
	Known   repo.Record // as in repo.Repo
}

// Repo returns the directory of a volume's archives.
func (p Prefix) Repo(n layout.VolumeName) repo.Repo {
	return repo.Repo{Objects: p.Objects, Dir: p.Dir + n.Tenant + "/" + n.Volume + "/", Keys: p.Keys, Codec: p.Codec, Known: p.Known}
}

// Tenants returns the tenants that have archives.
func (p Prefix) Tenants(ctx context.Context) ([]string, error) { return p.directories(ctx, p.Dir) }

// Volumes returns the names in the store that a pattern selects: a volume, TENANT/, or "" for all.
func (p Prefix) Volumes(ctx context.Context, name string) (volumes []layout.VolumeName, err error) {
	tenant, isTenant := strings.CutSuffix(name, "/")
	tenants := []string{tenant}
	switch {
	case name == "":
		tenants, err = p.directories(ctx, p.Dir)
	case isTenant:
		err = errs.As(layout.CheckName("tenant", tenant), errs.InvalidArgument, "")
	default:
		n, err := layout.ParseVolumeName(name)
		return []layout.VolumeName{n}, errs.As(err, errs.InvalidArgument, "")
	}
	for i := 0; err == nil && i < len(tenants); i++ {
		var names []string
		names, err = p.directories(ctx, p.Dir+tenants[i]+"/")
		for _, volume := range names {
			volumes = append(volumes, layout.VolumeName{Tenant: tenants[i], Volume: volume})
		}
	}
	return volumes, err
}

func (p Prefix) directories(ctx context.Context, prefix string) (names []string, _ error) {
	for o, err := range p.Objects.List(ctx, prefix, false) {
		if err != nil {
			return nil, err
		}
		if name := path.Base(o.Key); strings.HasSuffix(o.Key, "/") && layout.CheckName("", name) == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// searchVolumes calls visit with ever wider sets of volumes until visit returns true: first n, if it is set,
// then the other volumes of its tenant, and then all the rest. It skips what the S3 credentials may not
// read.
func (p Prefix) searchVolumes(ctx context.Context, n layout.VolumeName, visit func([]layout.VolumeName) (bool, error)) (bool, error) {
	scopes, seen := []string{""}, map[layout.VolumeName]bool{}
	if n.Volume != "" {
		scopes = []string{n.Tenant + "/" + n.Volume, n.Tenant + "/", ""}
	}
	for _, scope := range scopes {
		volumes, err := p.Volumes(ctx, scope)
		volumes = slices.DeleteFunc(volumes, func(n layout.VolumeName) bool { return seen[n] })
		for _, n := range volumes {
			seen[n] = true
		}
		found, failure := visit(volumes)
		if err = cmp.Or(failure, err); found || err != nil && !errors.Is(err, errs.PermissionDenied) {
			return found, err
		}
	}
	return false, nil
}

// read passes a small object to decode. A missing object is not an error.
func (p Prefix) read(ctx context.Context, key string, decode func([]byte) error) error {
	err := p.Objects.Get(ctx, key, 0, 0, func(body io.Reader) error {
		data, err := io.ReadAll(io.LimitReader(body, format.MaxDocumentBytes))
		if err == nil {
			err = decode(data)
		}
		return errs.Wrap(err, "read %s", p.Objects.URL(key))
	})
	if s3.IsMissing(err) {
		return nil
	}
	return err
}

// each calls visit with the last part of the key of each object in a directory.
func (p Prefix) each(ctx context.Context, dir string, visit func(name string) error) error {
	for o, err := range p.Objects.List(ctx, dir, true) {
		if err == nil && !strings.HasSuffix(o.Key, "/") {
			err = visit(path.Base(o.Key))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Tidy deletes this package's objects once a removal has left no archives that they could describe.
func (p Prefix) Tidy(ctx context.Context, n layout.VolumeName) error {
	if roots, err := p.Repo(n).Roots(ctx); err != nil || len(roots) > 0 {
		return err
	}
	if err := p.Objects.Delete(ctx, p.catalogKey(n)); err != nil {
		return err
	}
	if volumes, err := p.Volumes(ctx, n.Tenant+"/"); err != nil || len(volumes) > 0 {
		return err
	}
	for _, dir := range []string{p.listDir(n.Tenant), p.expiryDir(n.Tenant)} {
		if err := p.each(ctx, dir, func(name string) error { return p.Objects.Delete(ctx, dir+name) }); err != nil {
			return err
		}
	}
	if tenants, err := p.Tenants(ctx); err != nil || len(tenants) > 0 {
		return err
	}
	return p.Objects.Delete(ctx, p.Dir+encryptedMark)
}
