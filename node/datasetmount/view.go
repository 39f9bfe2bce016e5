package datasetmount

import (
	"context"
	"errors"
	"path"
	"strings"

	"strake/client/dataset"
	"strake/files/fusemount"
	"strake/internal/errs"
)

// view is the tree below one directory of a dataset. A node's ID is that of its entry, except that the
// kernel refers to the top directory as dataset.RootID.
//
// If a link leads out of the directory, the kernel would resolve it against the host's file system. So if
// the link's target is in the dataset, the view shows that target in its place.
type view struct {
	data *dataset.Dataset
	top  dataset.Entry
}

func newView(d *dataset.Dataset, o Options) (view, error) {
	ctx, cancel := fusemount.WithTimeout(context.Background(), o.Timeout)
	defer cancel()
	top, err := d.Resolve(ctx, o.Root)
	if err == nil && !top.Mode.IsDir() {
		err = errs.New(errs.InvalidArgument, "", "%q is not a directory", o.Root).WithHint("mount the directory that contains it")
	}
	if o.OwnerOnly {
		top.Mode = top.Mode&^0o077 | 0o500
	}
	return view{d, top}, err
}

// node returns the entry that a node shows, with the node's ID.
func (v view) node(ctx context.Context, id uint64) (dataset.Entry, error) {
	if id == dataset.RootID {
		top := v.top
		top.ID = id
		return top, nil
	}
	e, err := v.data.ByID(ctx, id)
	if err != nil {
		return e, err
	}
	return v.show(ctx, e)
}

// show returns e, or the target of a link that leaves the view, under the link's ID.
func (v view) show(ctx context.Context, e dataset.Entry) (dataset.Entry, error) {
	if e.Target == "" || v.top.Name == "" || v.staysInside(e) {
		return e, nil
	}
	target, err := v.data.Resolve(ctx, e.Name)
	switch {
	case errors.Is(err, errs.NotFound), errors.Is(err, errs.InvalidArgument): // it dangles or loops
		return e, nil
	case err != nil:
		return e, err
	case contains(target.Name, e.Name) || contains(target.Name, v.top.Name) && target.ID != v.top.ID: // the tree would be infinite
		return e, nil
	}
	target.ID = e.ID
	return target, nil
}

// staysInside reports whether every step of a link's target is in the view.
func (v view) staysInside(link dataset.Entry) bool {
	at := path.Dir(link.Name)
	for part := range strings.SplitSeq("./"+link.Target, "/") {
		at = path.Join(at, part)
		if !contains(v.top.Name, at) {
			return false
		}
	}
	return true
}

func contains(dir, name string) bool {
	return dir == "" || name == dir || strings.HasPrefix(name, dir+"/")
}
