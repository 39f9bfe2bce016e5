package datasetcmd

import (
	"cmp"
	"context"
	"io/fs"
	"path"
	"slices"
	"strings"

	"strake/client"
	"strake/client/dataset"
	"strake/client/filesys"
	"strake/ctl/cli"
	"strake/internal/layout"
)

const fileSystemScheme = "strakefs://"

// sharedSources are the file systems that an import reads. Their inputs are made while the
// arguments are checked, and can be read once the command has connected and called open.
type sharedSources []*sharedSource

type sharedSource struct {
	fileTree
	name   string
	opened *filesys.FS
}

// fileTree is what filesys.FS.FS implements.
type fileTree interface {
	fs.StatFS
	fs.ReadLinkFS
}

// input returns the input for strakefs://NAME[@SNAPSHOT][/PATH].
func (s *sharedSources) input(url string) (dataset.Input, error) {
	name, inner, _ := strings.Cut(strings.TrimPrefix(url, fileSystemScheme), "/")
	if _, err := layout.ParseVolumeName(name); err != nil {
		return dataset.Input{}, cli.Usagef("%q is not of the form strakefs://NAME[@SNAPSHOT]/PATH: %v", url, err)
	}
	i := slices.IndexFunc(*s, func(source *sharedSource) bool { return source.name == name })
	if i < 0 {
		i = len(*s)
		*s = append(*s, &sharedSource{name: name})
	}
	inner = strings.TrimPrefix(path.Clean("/"+inner), "/")
	return dataset.PathIn(url, (*s)[i], cmp.Or(inner, ".")), nil
}

func (s sharedSources) open(ctx context.Context, cell *client.Cell, class string) (err error) {
	for _, source := range s {
		if source.opened, err = filesys.Open(ctx, cell, source.name, filesys.Options{Class: class}); err != nil {
			return err
		}
		source.fileTree = source.opened.FS(ctx).(fileTree)
	}
	return nil
}

func (s sharedSources) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	for _, source := range s {
		if source.opened != nil {
			_ = source.opened.Close(ctx) // It was only read, so an error loses nothing.
		}
	}
}
