package agent

import (
	"context"
	"fmt"
	"os"

	"strake/client/checkpoint"
	"strake/internal/errs"
)

func checkpointMethods() methods {
	return methods{
		"checkpoint.begin":           method(beginCheckpoint),
		"checkpoint.create_rank":     method(createCheckpointRank),
		"checkpoint.commit":          method(commitCheckpoint),
		"checkpoint.buffer_rank":     method(bufferCheckpointRank),
		"checkpoint.commit_buffered": method(commitBufferedCheckpoint),
		"checkpoint.state":           method(checkpointState),
		"checkpoint.open":            method(openCheckpoint),
		"checkpoint.metadata":        method(readCheckpointMetadata),
		"checkpoint.rank":            method(findCheckpointRank),
		"checkpoint.list":            method(listCheckpoints),
		"checkpoint.prune":           method(pruneCheckpoints),
		"checkpoint.remove":          method(removeCheckpoint),
		"checkpoint.hold":            method(holdCheckpoint),
		"checkpoint.release":         method(releaseCheckpoint),
	}
}

// runningSave is a checkpoint save that ends when its handle is closed, and therefore when its application
// exits.
type runningSave struct{ *checkpoint.Save }

// Close implements io.Closer.
func (s runningSave) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return s.Save.Close(ctx)
}

// stepParams name a step of a run.
type stepParams struct {
	Name string
	Step *int64
}

func (p stepParams) check() error {
	if p.Step == nil || *p.Step < 0 {
		return errs.New(errs.InvalidArgument, "checkpoint "+p.Name, "step must be 0 or more")
	}
	return nil
}

// callerParams identify the caller of a save or a removal.
type callerParams struct{ Caller checkpoint.Caller }

// caller returns the caller's identity. If the client library sent none, each process counts as a job of its own. The
// job name in its hello is not enough, because that may be only the name of a program.
func (p callerParams) caller(c *session) checkpoint.Caller {
	if p.Caller.Process == "" {
		host, _ := os.Hostname() // the other fields still distinguish most processes
		p.Caller.Process = fmt.Sprintf("%s/%d/%d/%s", host, os.Getpid(), c.peer.pid, c.cell.Job())
	}
	return p.Caller
}

func beginCheckpoint(ctx context.Context, c *session, p struct {
	stepParams
	callerParams
	Peers     []string
	Overwrite bool
}) (map[string]any, error) {
	if err := p.check(); err != nil {
		return nil, err
	}
	o := checkpoint.BeginOptions{By: p.caller(c), Peers: p.Peers, Overwrite: p.Overwrite || c.server.loads.has(c, p.Name)}
	save, err := checkpoint.BeginWith(ctx, c.cell, p.Name, *p.Step, o)
	if err != nil {
		return nil, err
	}
	handle, err := c.hold(runningSave{save})
	return map[string]any{"handle": handle, "id": save.ID()}, err
}

func createCheckpointRank(ctx context.Context, c *session, p struct {
	ID   string
	Rank int
	Size int64
}) (nameParams, error) {
	name, err := checkpoint.CreateRankVolume(ctx, c.cell, p.ID, p.Rank, p.Size)
	return nameParams{name}, err
}

type commitParams struct {
	Handle, Buffer uint32
	RankBytes      []int64 `json:"rank_bytes"`
}

// resolve returns the save and the metadata, which the caller must release.
func (p commitParams) resolve(c *session) (save runningSave, metadata *mapping, err error) {
	if save, err = held[runningSave](c, p.Handle); err == nil {
		metadata, err = c.useBuffer(p.Buffer)
	}
	return save, metadata, err
}

func commitCheckpoint(ctx context.Context, c *session, p commitParams) (checkpoint.Info, error) {
	save, metadata, err := p.resolve(c)
	if err != nil {
		return checkpoint.Info{}, err
	}
	defer metadata.release()
	return save.Commit(ctx, p.RankBytes, metadata.memory)
}

type openedCheckpoint struct {
	checkpoint.Info
	Handle        uint32 `json:"handle"`
	MetadataBytes int64  `json:"metadata_bytes"`
}

func openCheckpoint(ctx context.Context, c *session, p struct {
	stepParams
	ExpectID string `json:"expect_id"`
}) (result openedCheckpoint, err error) {
	var opened *checkpoint.Checkpoint
	switch {
	case p.ExpectID != "":
		opened, err = checkpoint.OpenID(ctx, c.cell, p.ExpectID)
	case p.Step == nil:
		opened, err = checkpoint.Open(ctx, c.cell, p.Name, checkpoint.Latest)
	default:
		if err = p.check(); err == nil {
			opened, err = checkpoint.Open(ctx, c.cell, p.Name, *p.Step)
		}
	}
	if err != nil {
		return result, err
	}
	handle, err := c.hold(opened)
	return openedCheckpoint{opened.Info(), handle, opened.MetadataBytes}, err
}

func readCheckpointMetadata(ctx context.Context, c *session, p struct{ Handle, Buffer uint32 }) (none, error) {
	opened, err := held[*checkpoint.Checkpoint](c, p.Handle)
	if err != nil {
		return none{}, err
	}
	buffer, err := c.useBuffer(p.Buffer)
	if err != nil {
		return none{}, err
	}
	defer buffer.release()
	into, err := buffer.slice(0, uint64(opened.MetadataBytes))
	if err != nil {
		return none{}, err
	}
	return none{}, opened.ReadMetadata(ctx, into)
}

func findCheckpointRank(_ context.Context, c *session, p struct{ Handle, Rank uint32 }) (checkpoint.Rank, error) {
	opened, err := held[*checkpoint.Checkpoint](c, p.Handle)
	if err != nil {
		return checkpoint.Rank{}, err
	}
	if int64(p.Rank) >= int64(len(opened.Ranks)) {
		return checkpoint.Rank{}, errs.New(errs.OutOfRange, "checkpoint "+opened.Run, "it has %d ranks, and no rank %d", len(opened.Ranks), p.Rank)
	}
	c.server.loads.add(c, opened.Run)
	return opened.Ranks[p.Rank], nil
}

func listCheckpoints(ctx context.Context, c *session, p nameParams) (map[string]any, error) {
	list, err := checkpoint.List(ctx, c.cell, p.Name)
	return map[string]any{"checkpoints": list}, err
}

func pruneCheckpoints(ctx context.Context, c *session, p struct {
	callerParams
	Name, After string
	Keep        int
}) (checkpoint.Removal, error) {
	removal, err := checkpoint.PruneWith(ctx, c.cell, p.Name, checkpoint.PruneOptions{Keep: p.Keep, After: p.After, By: p.caller(c)})
	c.logWarnings(removal.Warnings)
	return removal, err
}

func removeCheckpoint(ctx context.Context, c *session, p struct {
	stepParams
	callerParams
	Now bool
}) (checkpoint.Removal, error) {
	if err := p.check(); err != nil {
		return checkpoint.Removal{}, err
	}
	removal, err := checkpoint.RemoveWith(ctx, c.cell, p.Name, *p.Step, checkpoint.RemoveOptions{By: p.caller(c), Now: p.Now})
	c.logWarnings(removal.Warnings)
	return removal, err
}

// logWarnings logs the changes that a job made to another job's checkpoints. Older libraries do not show these
// warnings.
func (c *session) logWarnings(warnings []string) {
	for _, text := range warnings {
		c.server.log.Warn("a job has changed another job's checkpoints", "job", c.cell.Job(), "change", text)
	}
}

func holdCheckpoint(ctx context.Context, c *session, p stepParams) (none, error) {
	err := p.check()
	if err == nil {
		_, err = checkpoint.Hold(ctx, c.cell, p.Name, *p.Step)
	}
	return none{}, err
}

func releaseCheckpoint(ctx context.Context, c *session, p stepParams) (none, error) {
	if err := p.check(); err != nil {
		return none{}, err
	}
	return none{}, checkpoint.Release(ctx, c.cell, p.Name, *p.Step)
}
