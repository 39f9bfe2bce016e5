package datasetcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/client/dataset"
	"strake/ctl/cli"
	"strake/internal/errs"
)

// parallelTags is how many tags are examined at once.
const parallelTags = 8

// version is a tag that holds a dataset, or an unreadable tag that may hold one.
type version struct {
	Name string `json:"name"`
	*dataset.Info
	CreatedAt time.Time `json:"created_at"`
	Holds     []string  `json:"holds,omitempty"`
	Problem   string    `json:"problem,omitempty"` // why it cannot be read; Info is then nil
}

// listVersions prints the versions of one dataset, or of all datasets if name is empty.
func (a *app) listVersions(ctx context.Context, name string) error {
	list := func(ctx context.Context, cell *client.Cell) error {
		tags, err := tagsOf(ctx, cell, name)
		if err != nil {
			return err
		}
		versions, err := examine(ctx, cell, tags)
		if err != nil {
			return err
		}
		return a.Print(map[string]any{"datasets": cli.OrEmpty(versions)}, func(w io.Writer) { versionTable(w, versions) })
	}
	if name == "" {
		return a.WithCell(ctx, list)
	}
	return a.WithVolume(ctx, "list dataset", name, list)
}

// tagsOf returns the tags of one volume, or of all volumes if volume is empty.
func tagsOf(ctx context.Context, cell *client.Cell, volume string) (tags []client.SnapshotInfo, err error) {
	volumes := []client.VolumeInfo{{Name: volume, Snapshots: 1}}
	if volume == "" {
		if volumes, err = cell.Volumes(ctx, "", false); err != nil {
			return nil, err
		}
	}
	for _, v := range volumes {
		for after, more := uint64(0), v.Snapshots > 0; more; more = after != 0 {
			var page []client.SnapshotInfo
			page, after, err = cell.Snapshots(ctx, v.Name, after, 0, true)
			if err != nil && (volume != "" || !errors.Is(err, errs.NotFound)) { // it may have been removed since
				return nil, err
			}
			tags = append(tags, page...)
		}
	}
	return tags, nil
}

// examine reads the trailer of each tag, and leaves out those that do not hold a dataset.
func examine(ctx context.Context, cell *client.Cell, tags []client.SnapshotInfo) ([]version, error) {
	versions := make([]version, len(tags))
	var group errgroup.Group
	group.SetLimit(parallelTags)
	for i, tag := range tags {
		group.Go(func() error {
			v := version{Name: tag.Name, CreatedAt: tag.CreatedAt, Holds: tag.Holds}
			switch info, err := infoOf(ctx, cell, tag); {
			case errors.Is(err, errs.InvalidArgument), errors.Is(err, errs.NotFound):
				return nil
			case err != nil:
				v.Problem = err.Error()
			default:
				v.Info = &info
			}
			versions[i] = v
			return ctx.Err()
		})
	}
	err := group.Wait()
	return slices.DeleteFunc(versions, func(v version) bool { return v.Name == "" }), err
}

// infoOf returns a dataset's totals. It returns InvalidArgument if the tag holds no dataset.
func infoOf(ctx context.Context, cell *client.Cell, tag client.SnapshotInfo) (dataset.Info, error) {
	if tag.Evicted != nil {
		return dataset.Info{}, errs.New(errs.Unavailable, "", "evicted to %s", tag.Evicted.URL)
	}
	vol, err := cell.OpenSnapshot(ctx, tag.Name)
	if err != nil {
		return dataset.Info{}, err
	}
	defer vol.Close()
	d, err := dataset.Open(ctx, vol, dataset.Options{Name: tag.Name})
	if err != nil {
		return dataset.Info{}, err
	}
	return d.Info(), nil
}

func versionTable(w io.Writer, versions []version) {
	if len(versions) == 0 {
		fmt.Fprintln(w, "no datasets; create one: strake dataset import NAME@TAG SOURCE")
		return
	}
	var rows [][]string
	for _, v := range versions {
		files, size := "-", "-"
		if v.Info != nil {
			files, size = fmt.Sprint(v.Files), sizeText(v.Bytes)
		}
		rows = append(rows, []string{v.Name, files, size, v.CreatedAt.Format(time.DateTime), strings.Join(v.Holds, ",")})
	}
	cli.Table(w, []string{"NAME", "FILES", "SIZE", "CREATED (UTC)", "HELD BY"}, rows)
	for _, v := range versions {
		if v.Problem != "" {
			fmt.Fprintf(w, "\n%s cannot be read: %s\n", v.Name, v.Problem)
		}
	}
}
