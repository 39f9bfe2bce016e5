package agent

import (
	"context"
	"path/filepath"

	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/node/agent/burst"
	wire "strake/proto/agent"
)

// openBurstBuffer opens the buffer, if one is configured. Each cell has a directory of its own.
func (s *Server) openBurstBuffer() (err error) {
	if s.cfg.BufferDir != "" {
		dir := filepath.Join(s.cfg.BufferDir, "buffer-"+s.cell.ID())
		s.burst, err = burst.Open(burst.Config{Dir: dir, Bytes: s.cfg.BufferBytes, Cell: s.cellOf, Log: s.log})
	}
	return err
}

func (s *Server) closeBurstBuffer() error {
	if s.burst == nil {
		return nil
	}
	return s.burst.Close()
}

// bufferedRank is the result of checkpoint.buffer_rank.
type bufferedRank struct {
	wire.Handle
	Buffered bool `json:"buffered"` // false means the handle writes to the cell
}

// bufferCheckpointRank opens a rank's data of a buffered save for writing. If the node's buffer
// cannot take it, the data goes straight to the cell.
func bufferCheckpointRank(ctx context.Context, c *session, p struct {
	Name string // the save's ID
	Rank int
	Size int64
}) (result bufferedRank, err error) {
	op := "buffer a rank of checkpoint " + p.Name
	if p.Size <= 0 || p.Rank < 0 || p.Rank >= checkpoint.MaxRanks {
		return result, errs.New(errs.InvalidArgument, op, "invalid rank %d or size %d", p.Rank, p.Size)
	}
	if state, err := checkpoint.StateOf(ctx, c.cell, p.Name); err != nil {
		return result, err
	} else if state != checkpoint.Writing {
		return result, errs.New(errs.Conflict, op, "the save is %s", state).WithHint("begin another one")
	}
	result.Handle = wire.Handle{Name: p.Name, ID: p.Name, Size: p.Size, Writable: true}
	if c.server.burst != nil {
		part, err := c.server.burst.Create(ctx, burst.ID{Tenant: c.tenant, Save: p.Name, Rank: p.Rank}, p.Size)
		result.Buffered = err == nil
		if result.Buffered {
			part.Job = c.cell.Job()
			result.Handle.Handle, err = c.hold(part)
		}
		if result.Buffered || ctx.Err() != nil {
			return result, err
		}
		c.server.log.Warn("writing a checkpoint without the burst buffer", "err", err)
	}
	vol, err := checkpoint.OpenRank(ctx, c.cell, p.Name, p.Rank, p.Size)
	if err != nil {
		return result, err
	}
	v := c.newVolume(vol, checkpoint.Class, true)
	v.afterClose = func(ctx context.Context) error {
		_, err := checkpoint.FinishRank(ctx, c.cell, p.Name, p.Rank)
		return err
	}
	result.Handle.Handle, err = c.hold(v)
	return result, err
}

// bufferedPart returns the burst buffer part that a handle refers to, if any.
func (c *session) bufferedPart(number uint32) (*burst.Part, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	part, ok := c.handles[number].(*burst.Part)
	return part, ok
}

func (c *session) writeBuffered(r *request, part *burst.Part) error {
	buffer, err := c.useBuffer(r.Buffer)
	if err != nil {
		return err
	}
	defer buffer.release()
	total, err := decodeBatch(r, buffer, part.Save, part.Size)
	for i := 0; err == nil && i < len(r.batch); i++ {
		err = part.WriteAt(r.batch[i].Buf, r.batch[i].Offset)
	}
	if err == nil {
		r.value = total
	}
	return err
}

type stateResult struct {
	State    checkpoint.State `json:"state"`
	Warnings []string         `json:"warnings,omitempty"`
}

func commitBufferedCheckpoint(ctx context.Context, c *session, p struct {
	commitParams
	Keep int
}) (stateResult, error) {
	save, metadata, err := p.resolve(c)
	if err != nil {
		return stateResult{}, err
	}
	defer metadata.release()
	warnings, err := save.Warnings(ctx, p.Keep)
	if err != nil {
		return stateResult{}, err
	}
	state, err := save.CommitBuffered(ctx, p.RankBytes, metadata.memory, p.Keep)
	if err == nil {
		c.logWarnings(warnings)
	}
	return stateResult{state, warnings}, err
}

func checkpointState(ctx context.Context, c *session, p struct{ ID string }) (stateResult, error) {
	state, err := checkpoint.Advance(ctx, c.cell, p.ID)
	return stateResult{State: state}, err
}
