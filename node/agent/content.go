package agent

import (
	"context"
	"errors"

	"strake/client/dataset"
	"strake/internal/errs"
	wire "strake/proto/agent"
)

// maxLinkScan bounds the directories and links that one call of dataset.links examines.
const maxLinkScan = 16384

// contentMethods returns the methods that examine the content of a whole volume or dataset.
func contentMethods() methods {
	return methods{"empty": method(isEmpty), "data_id": method(identifyData), "dataset.links": method(listLinks)}
}

type emptiness struct {
	Empty bool `json:"empty"`
}

// isEmpty reports whether a volume consists only of holes.
func isEmpty(ctx context.Context, c *session, p handleParams) (emptiness, error) {
	v, err := held[*volume](c, p.Handle)
	if err != nil {
		return emptiness{}, err
	}
	for _, err := range v.Extents(ctx, 0, v.Size()) {
		return emptiness{}, err
	}
	return emptiness{Empty: true}, nil
}

type dataID struct {
	ID string `json:"id"`
}

// identifyData returns the ID of a handle's samples or dataset, which all copies share. Other data has only the
// ID of its volume or snapshot.
func identifyData(ctx context.Context, c *session, p handleParams) (result dataID, err error) {
	v, err := held[*volume](c, p.Handle)
	switch {
	case err != nil:
	case v.samples != nil:
		result.ID, err = v.samples.ID(ctx)
	case v.dataset != nil:
		result.ID, err = v.dataset.ID(ctx)
	default:
		result.ID = v.id
	}
	return result, err
}

type link struct {
	Path     string      `json:"path"`
	Resolved *wire.Entry `json:"resolved,omitempty"` // nil if the link's target is not in the dataset
}

type linkPage struct {
	Links []link `json:"links"`
	Next  uint64 `json:"next"`
}

// listLinks returns a page of a dataset's symbolic links, each with the entry that it leads to.
// Directories and links have the lowest IDs, so it scans no regular files.
func listLinks(ctx context.Context, c *session, p struct {
	Handle uint32
	After  uint64
}) (linkPage, error) {
	page := linkPage{Links: []link{}}
	d, err := c.datasetOf(p.Handle)
	if err != nil || d.Info().Symlinks == 0 {
		return page, err
	}
	first, last := max(p.After, dataset.RootID), uint64(dataset.RootID+d.Info().Directories+d.Info().Symlinks)
	for id, nameBytes := first, 0; id < last; id++ {
		if id-first == maxLinkScan || nameBytes > maxPageNameBytes/2 {
			page.Next = id
			break
		}
		e, err := d.ByID(ctx, id+1)
		if err != nil {
			return page, err
		}
		if e.Mode.IsDir() {
			continue
		}
		l := link{Path: e.Name}
		target, err := d.Resolve(ctx, e.Name)
		if err == nil {
			l.Resolved = new(entryOf(target))
		} else if !isBrokenLink(err) {
			return page, err
		}
		page.Links, nameBytes = append(page.Links, l), nameBytes+len(e.Name)+len(target.Name)
	}
	return page, nil
}

// isBrokenLink reports whether Resolve failed because of the link, and not because it could not read the index.
func isBrokenLink(err error) bool {
	return errors.Is(err, errs.NotFound) || errors.Is(err, errs.InvalidArgument)
}
