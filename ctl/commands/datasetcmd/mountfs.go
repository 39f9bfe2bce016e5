package datasetcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"time"

	"strake/client"
	"strake/client/filesys"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/filespb"
)

// closeTimeout is how long a mount that gets a signal tries to commit its open files.
const closeTimeout = 20 * time.Second

const mountNameHint = "`strake fs ls` lists the file systems; choose a directory of one with --subdir PATH, and name a dataset as NAME@TAG"

// mountName is splitName that also takes a file system, the URL of one, and NAME:/PATH. Without a
// tag, the path needs that colon, because A/B is the file system B of the tenant A.
func mountName(arg string) (name, path string, err error) {
	if rest, ok := strings.CutPrefix(arg, "strakefs://"); ok {
		arg = strings.TrimSuffix(rest, "/")
	}
	name, path, _ = strings.Cut(arg, ":/")
	_, invalid := layout.ParseVolumeName(name)
	switch isDatasetURL := strings.HasPrefix(arg, "strake://"); {
	case isDatasetURL:
	case invalid == nil:
		return name, path, nil
	case lacksSlash(arg):
		return "", "", cli.Usagef("%q has no slash after its colon: name a directory as %s, and a dataset or a snapshot as NAME@TAG",
			arg, strings.Replace(arg, ":", ":/", 1))
	case strings.Contains(arg, "/") && !strings.Contains(arg, "@"):
		return "", "", cli.Usage(errs.As(invalid, errs.InvalidArgument, "").(*errs.Error).WithHint(mountNameHint))
	}
	return splitName(arg)
}

// lacksSlash reports whether an argument is NAME:PATH instead of NAME:/PATH.
func lacksSlash(arg string) bool {
	name, path, found := strings.Cut(arg, ":")
	_, invalid := layout.ParseVolumeName(name)
	return found && invalid == nil && !strings.HasPrefix(path, "/")
}

// mountFileSystem serves a file system or its snapshot, or returns notDataset if the name is neither.
// mountCtx bounds the open. Calling opened stops the open's timeout, and reports whether the open finished
// in time.
func (a *app) mountFileSystem(ctx, mountCtx context.Context, o mountOptions, notDataset error, opened func() bool) error {
	volume, snapshot, _ := strings.Cut(o.name, "@")
	a.WaitForServers = !o.salvage // a salvage treats servers that are down as lost
	reached := false
	err := a.WithVolume(mountCtx, "mount", volume, func(mountCtx context.Context, cell *client.Cell) error {
		reached = true
		info, err := cell.FileSystem(mountCtx, volume)
		switch kind := errs.KindOf(err); {
		case kind == errs.NotFound && snapshot == "" && !isVolume(mountCtx, cell, volume):
			return cli.Usage(errs.As(err, errs.InvalidArgument, "").(*errs.Error).WithHint(mountNameHint))
		case kind == errs.NotFound:
			return notDataset
		case err != nil:
			return err
		}
		if snapshot == "" { // Opening a snapshot checks the class.
			if err := a.checkClass(mountCtx, cell, o); err != nil {
				return err
			}
		}
		name, err := resolveFileSystem(mountCtx, cell, info, o)
		if err != nil {
			return err
		}
		if o.process != nil && !strings.Contains(name, "@") {
			o.process.Format = func(ctx context.Context) (int, error) {
				now, err := cell.FileSystem(ctx, volume)
				return int(now.Format), err
			}
		}
		options := filesys.Options{Class: o.class, Salvage: o.salvage, Logger: a.Logger().With("file_system", o.name)}
		options.Internal = filesys.InternalOptions{Connection: o.connection(), Subdir: o.root}
		if !o.direct && !a.Tracing() { // --trace can record only this process's own client
			options.NodeCache = &filesys.NodeCache{Addresses: a.Config.Cell}
		}
		fs, err := filesys.Open(mountCtx, cell, name, options)
		if err != nil {
			return err
		}
		err = mountCtx.Err()
		if opened() {
			cached := fs.UsesNodeCache()
			err = a.serveFileSystem(ctx, fs, o, mounted{Name: o.name, Files: int64(info.Names), Agent: cached, Direct: !cached, FileSystem: true, PID: os.Getpid()})
		}
		closing, cancel := a.AfterSignal(ctx, closeTimeout)
		defer cancel()
		return errors.Join(err, fs.Close(closing))
	})
	if !reached && snapshot != "" && !o.takesOver() {
		return notDataset
	}
	return err
}

// checkClass refuses a new mount whose class does not exist. It would accept writes that it could never commit.
func (a *app) checkClass(ctx context.Context, cell *client.Cell, o mountOptions) error {
	class := cmp.Or(o.class, a.Config.ProcessClass())
	if class == "" || o.process != nil && !o.process.First() {
		return nil
	}
	_, err := cell.Class(ctx, class)
	return err
}

// resolveFileSystem returns the name to open. It checks that the name still refers to the file system or
// snapshot that the mount's first process has opened.
func resolveFileSystem(ctx context.Context, cell *client.Cell, info client.FileSystemInfo, o mountOptions) (string, error) {
	if o.process == nil {
		return o.name, nil
	}
	step, err := stepToMount(ctx, cell, info, o)
	if err != nil {
		return "", err
	}
	name, content := o.name, fmt.Sprintf("%s-%d", cell.ID(), info.ID)
	if step != "" {
		name += "@" + step
	}
	if strings.Contains(name, "@") {
		snapshot, err := cell.Snapshot(ctx, name)
		if err != nil {
			return "", err
		}
		content += fmt.Sprintf("@%d", snapshot.ID)
	}
	if step != "" {
		content += stepMark + step
	}
	return name, o.verify(content)
}

// stepMark comes before the name of a step in the ID of what is mounted. A step is a snapshot that a
// standby's replica has been brought up to.
const stepMark = " step "

// stepToMount returns the step (snapshot) that a standby's replica was at when it was first mounted. It
// returns "" if the name is not that of a replica.
func stepToMount(ctx context.Context, cell *client.Cell, info client.FileSystemInfo, o mountOptions) (string, error) {
	if !o.process.First() {
		_, step, _ := strings.Cut(o.process.Content(), stepMark)
		return step, nil
	}
	if strings.Contains(o.name, "@") {
		return "", nil
	}
	fs, err := cell.Internal().Files().Meta().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Id: info.ID})
	return fs.GetStandbyStep(), err
}

func isVolume(ctx context.Context, cell *client.Cell, name string) bool {
	_, err := cell.Volume(ctx, name)
	return err == nil
}

func (a *app) serveFileSystem(ctx context.Context, fs *filesys.FS, o mountOptions, result mounted) error {
	a.SetStopTimeout(closeTimeout + time.Second)
	source := o.name
	result.Path = path.Join("/", o.root)[1:]
	if result.Path != "" {
		source += ":/" + result.Path
	}
	var m *filesys.Mount
	options := filesys.MountOptions{ReadOnly: o.readOnly || o.salvage, Timeout: o.timeout, ReadAhead: int64(o.readAhead), AllowOther: o.allowOther,
		CacheNames: o.cacheNames}
	if o.user.ids != nil && !o.allowOther {
		options.AllowOther, options.OnlyUser = true, new(uint32(o.user.ids[0]))
	}
	err := o.user.asRoot(func() (err error) {
		m, err = fs.Mount(o.dir, options)
		return err
	})
	if err != nil {
		return err
	}
	return a.keepMounted(ctx, m, source, o, result)
}
