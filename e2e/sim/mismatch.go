package sim

import (
	"context"
	"log/slog"

	"strake/proto/blocksum/mismatch"
)

// Data describes the content of a seed's blocks, and which checksums protect them. It is derived from the
// seed's number.
type Data uint8

const (
	Unhashed   Data = iota // ordinary blocks, in a cell that stores no hashes yet
	Ordinary               // ordinary blocks with hashes
	SelfSummed             // blocks that all have the same CRC, with hashes
	dataKinds
)

// DataOf returns a seed's kind of data.
func DataOf(seed uint64) Data { return Data(seed % uint64(dataKinds)) }

// UnexplainedMismatch is the prefix of the failure message for a wrong block that the product has caught
// itself.
const UnexplainedMismatch = "P3: a mismatch that no injected damage explains"

// mismatchChecker is the log handler of clients, stores and rebuilds. The simulator damages only
// what is stored, so any other mismatch is a bug, even if the read went on to return the right bytes.
type mismatchChecker struct{ s *Sim }

func (s *Sim) mismatchLog() *slog.Logger { return slog.New(mismatchChecker{s}) }

func (c mismatchChecker) Handle(_ context.Context, r slog.Record) error {
	if r.Message != mismatch.Message {
		return nil
	}
	fields := map[string]string{}
	r.Attrs(func(a slog.Attr) bool {
		fields[a.Key] = a.Value.String()
		return true
	})
	cause := mismatch.Cause(fields["cause"])
	damaged := len(c.s.Corrupted) > 0 || len(c.s.incomplete) > 0
	if cause == mismatch.Transient || cause == mismatch.Map || !damaged {
		c.s.Fail("%s: %v", UnexplainedMismatch, fields)
	}
	return nil
}

func (mismatchChecker) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }
func (c mismatchChecker) WithAttrs([]slog.Attr) slog.Handler         { return c }
func (c mismatchChecker) WithGroup(string) slog.Handler              { return c }
