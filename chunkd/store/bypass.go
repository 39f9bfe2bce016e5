package store

import (
	"slices"

	"strake/chunkd/store/internal/applog"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/layout"
)

const (
	// bypassShare: what one sync of one shard brings passes the log by when it would take
	// one part of so many of it (512 KiB by default), and more than LeastBatch.
	bypassShare = 64
	// bypassRuns is in how many separate runs that much may lie.
	bypassRuns = 4
)

// bypass writes a shard's small units to its data file, to be synced like large ones, if
// they make up long runs. The log saves one sync and costs writing everything twice, which
// would leave a stream of small writes half of its device.
//
// Where they can't be written they stay for the log, which has its space already.
func (s *Store) bypass(w *shardtable.SyncWork) {
	if !hasLongRuns(w.Small, max(device.LeastBatch, s.opts.LogBytes/bypassShare)) {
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
		w.Filed = append(w.Filed, shardtable.Entry{Offset: r.Head.Offset, Seq: r.Head.Seq, Record: r})
	}
	slices.SortFunc(w.Filed, shardtable.ByPlace)
	w.Small = nil
}

// streams tells whether records in ascending order have more than least bytes, in long runs.
func hasLongRuns(records []*applog.Record, least int64) bool {
	var bytes, runs int64
	end := layout.ShardOffset(-1)
	for _, r := range records {
		if r.Head.Offset != end {
			runs++
		}
		bytes += int64(r.Head.Payload)
		end = r.Head.Offset + layout.ShardOffset(r.Head.Payload)
	}
	return bytes > least && bytes >= runs*least/bypassRuns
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
