package workload

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"strake/client"
)

const (
	maxInFlight     = 8  // writes in flight
	meanOpsPerFlush = 20 // mean operations between flushes, unless the plan flushes each
)

// Write runs a plan until ctx ends or an operation fails. It reports progress to w in
// lines: `began N` before operation N, and `flushed N` when all up to N are durable. It
// does not flush at the end, so a test may kill it at any time.
func Write(ctx context.Context, vol *client.Volume, p Plan, w io.Writer) error {
	next := p.Ops()
	pace := rand.New(rand.NewPCG(p.Seed, ^p.First))
	buf := make([]byte, p.Most*BlockSize)
	var inFlight []*client.Completion
	for ctx.Err() == nil {
		op := next()
		time.Sleep(p.Every)
		fmt.Fprintf(w, "began %d\n", op.Number)
		if op.Discard {
			if err := vol.Discard(ctx, int64(op.Block)*BlockSize, int64(op.Count)*BlockSize); err != nil {
				return fmt.Errorf("operation %d: %w", op.Number, err)
			}
		} else {
			inFlight = append(inFlight, vol.WriteAsync(fillOp(buf, p, op), int64(op.Block)*BlockSize))
		}
		if len(inFlight) > maxInFlight {
			if err := inFlight[0].Wait(ctx); err != nil {
				return fmt.Errorf("write: %w", err)
			}
			inFlight = inFlight[1:]
		}
		if !p.FlushEach && pace.IntN(meanOpsPerFlush) > 0 {
			continue
		}
		for _, u := range inFlight {
			if err := u.Wait(ctx); err != nil {
				return fmt.Errorf("write: %w", err)
			}
		}
		inFlight = inFlight[:0]
		if err := vol.Flush(ctx); err != nil {
			return fmt.Errorf("flush after operation %d: %w", op.Number, err)
		}
		fmt.Fprintf(w, "flushed %d\n", op.Number)
	}
	return ctx.Err()
}

func fillOp(buf []byte, p Plan, op Op) []byte {
	fill := Fill
	if p.Ordinary {
		fill = fillOrdinary
	}
	for i := range op.Count {
		fill(buf[i*BlockSize:(i+1)*BlockSize], p.Volume, Stamp{op.Block + i, op.Number, i})
	}
	return buf[:op.Count*BlockSize]
}

// Progress parses a writer's progress lines. It ignores a truncated last line.
func Progress(lines string) (began, flushed uint64) {
	for len(lines) > 0 {
		end := -1
		for i := range lines {
			if lines[i] == '\n' {
				end = i
				break
			}
		}
		if end < 0 {
			break
		}
		var n uint64
		if _, err := fmt.Sscanf(lines[:end], "began %d", &n); err == nil {
			began = n
		} else if _, err := fmt.Sscanf(lines[:end], "flushed %d", &n); err == nil {
			flushed = n
		}
		lines = lines[end+1:]
	}
	return began, flushed
}
