package store

import (
	"slices"

	"strake/chunkd/store/internal/applog"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/layout"
	"strake/proto/blocksum"
)

const (
	// A shard's small units bypass the log if one sync has more than LogBytes/bypassDivisor of them
	// (512 KiB by default), and more than device.LeastBatch.
	bypassDivisor = 64
	// Their runs of adjacent units must also average at least 1/bypassRunDivisor of that threshold.
	bypassRunDivisor = 4
)

// bypass writes a shard's small units to its data file if they form long runs. They are then synced
// like large units. The log saves one sync but writes everything twice, which would halve the
// throughput of a stream of small writes. Units also bypass the log if it has a backlog from other flows, because the
// log is FIFO.
//
// If the write fails, the units go to the log, whose space is preallocated.
func (s *Store) bypass(w *shardtable.SyncWork) {
	if len(w.Small) == 0 {
		return
	}
	if !hasLongRuns(w.Small, max(device.LeastBatch, s.opts.LogBytes/bypassDivisor)) && !s.log.CrowdedByOthers(w.Small[0].Flow) {
		return
	}
	if w.File == nil {
		file, err := s.files.Acquire(datafile.Name{Key: w.Sh.Ref.ShardKey, Generation: w.Sh.Ref.Generation})
		if err != nil {
			return
		}
		w.File = file
	}
	if s.writeRecords(w) != nil {
		return
	}
	for _, r := range w.Small {
		w.Filed = append(w.Filed, shardtable.Entry{Offset: r.Head.Offset, Seq: r.Head.Seq, Record: r, Hashes: blocksum.AppendHashes(nil, r.Payload())})
	}
	slices.SortFunc(w.Filed, shardtable.ByPlace)
	w.Small = nil
}

// hasLongRuns reports whether records, sorted by offset, hold more than minBytes in long runs.
func hasLongRuns(records []*applog.Record, minBytes int64) bool {
	var bytes, runs int64
	end := layout.ShardOffset(-1)
	for _, r := range records {
		if r.Head.Offset != end {
			runs++
		}
		bytes += int64(r.Head.Payload)
		end = r.Head.Offset + layout.ShardOffset(r.Head.Payload)
	}
	return bytes > minBytes && bytes >= runs*minBytes/bypassRunDivisor
}

func (s *Store) writeRecords(w *shardtable.SyncWork) error {
	row := s.table.Row(w.Sh.Slot)
	if err := w.File.Extend(int64(row.LengthBytes())); err != nil {
		return err
	}
	out := datafile.NewRunWriter(w.File, s.opts.Queue, s.runBufs)
	for _, r := range w.Small {
		if err := out.Add(int64(r.Head.Offset), r.Payload()); err != nil {
			return err
		}
	}
	return out.Flush()
}
