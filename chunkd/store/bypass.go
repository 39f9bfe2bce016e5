package store

import (
	"slices"

	"strake/internal/layout"
)

const (
	// bypassShare: what one sync of one shard brings passes the log by when it would take
	// one part of so many of it (512 KiB by default), and more than leastBatch.
	bypassShare = 64
	// bypassRuns is in how many separate runs that much may lie.
	bypassRuns = 4
)

// bypass writes a shard's small units to its data file, to be synced like large ones, if
// they make up long runs. The log saves one sync and costs writing everything twice, which
// would leave a stream of small writes half of its device.
//
// Where they can't be written they stay for the log, which has its space already.
func (s *Store) bypass(w *syncWork) {
	if !streams(w.small, max(leastBatch, s.opts.LogBytes/bypassShare)) {
		return
	}
	if w.file == nil {
		file, err := s.files.acquire(fileName{w.sh.ref.ShardKey, w.sh.ref.Generation})
		if err != nil {
			return
		}
		w.file = file
	}
	if s.writeRecords(w) != nil {
		return
	}
	for _, r := range w.small {
		w.filed = append(w.filed, entry{offset: r.head.Offset, seq: r.head.Seq, record: r})
	}
	slices.SortFunc(w.filed, byPlace)
	w.small = nil
}

// streams tells whether records in ascending order have more than least bytes, in long runs.
func streams(records []*record, least int64) bool {
	var bytes, runs int64
	end := layout.ShardOffset(-1)
	for _, r := range records {
		if r.head.Offset != end {
			runs++
		}
		bytes += int64(r.head.Payload)
		end = r.head.Offset + layout.ShardOffset(r.head.Payload)
	}
	return bytes > least && bytes >= runs*least/bypassRuns
}

func (s *Store) writeRecords(w *syncWork) error {
	row := s.table.row(w.sh.slot)
	if err := w.file.stretch(int64(row.lengthBytes())); err != nil {
		return err
	}
	out := s.runsOf(w.file)
	for _, r := range w.small {
		if err := out.add(int64(r.head.Offset), r.payload()); err != nil {
			return err
		}
	}
	return out.flush()
}
