package agent

import (
	"context"

	"strake/files"
	filenode "strake/files/node"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/node/agent/cache"
	"strake/node/agent/filesystems"
	"strake/proto/agent"
)

// This file has the methods by which the node cache serves file systems.

func fileCacheMethods() methods {
	return methods{
		"fs.open_data":      method(openData),
		"fs.read_data":      method(readData),
		"fs.begin_prefetch": method(beginFilePrefetch),
		"fs.prefetch":       method(continueFilePrefetch),
	}
}

// checkNotFileData keeps the agent's users from opening a file system's data as a volume, which would
// bypass file permissions.
func (c *session) checkNotFileData(name string) error {
	n, err := layout.ParseVolumeName(name)
	_, isData := files.DataVolumeNumber(n.Volume)
	if err != nil || !isData || (Access{}).check(c.peer) == nil {
		return nil
	}
	return errs.New(errs.PermissionDenied, "open "+name, "it holds data of a file system").WithHint("open the files by their paths")
}

func openData(ctx context.Context, c *session, p filesystems.OpenData) (result handleParams, _ error) {
	if !c.server.cache.enabled() {
		return result, c.server.cache.missing()
	}
	data, err := c.server.files.OpenData(ctx, c.caller(), p)
	if err == nil {
		result.Handle, err = c.hold(data)
	}
	return result, err
}

func readData(ctx context.Context, c *session, p agent.ReadData) (none, error) {
	data, err := held[*filesystems.Data](c, p.Handle)
	if err != nil {
		return none{}, err
	}
	buffer, err := c.useBuffer(p.Buffer)
	if err != nil {
		return none{}, err
	}
	defer buffer.release()
	into, err := buffer.slice(0, p.Length)
	if err == nil {
		err = checkBatchBytes(p.Length)
	}
	if err != nil {
		return none{}, err
	}
	at := filenode.Stored{Volume: files.VolumeNumber(p.Volume), Flushed: files.Position{Epoch: p.Epoch, Seq: p.Seq}, Offset: p.Offset}
	err = data.ReadAt(ctx, at, into)
	call.End(ctx, len(into), err)
	return none{}, err
}

type filePrefetchParams struct {
	filesystems.Path
	Pin bool `json:"pin"`
}

func beginFilePrefetch(ctx context.Context, c *session, p filePrefetchParams) (result handleParams, _ error) {
	if !c.server.cache.enabled() {
		return result, errs.Wrap(c.server.cache.missing(), "prefetch %s", p.Path)
	}
	job, err := c.server.files.BeginPrefetch(ctx, c.caller(), p.Path, func(name string, keys []cache.Key) error {
		return c.reserveCache(name, keys, p.Pin)
	})
	if err == nil {
		result.Handle, err = c.hold(job)
	}
	return result, err
}

func continueFilePrefetch(ctx context.Context, c *session, p handleParams) (agent.Prefetching, error) {
	job, err := held[*filesystems.Prefetch](c, p.Handle)
	if err != nil {
		return agent.Prefetching{}, err
	}
	return job.Step(ctx)
}
