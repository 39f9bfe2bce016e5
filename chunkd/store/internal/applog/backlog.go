package applog

import "strake/chunkd/store/internal/device"

// backlog counts the bytes of the records that wait to be committed. Log.mu guards it.
type backlog struct {
	total  int64
	byFlow map[uint64]int64
}

// add adds the records of one sync to the backlog, or subtracts them if sign is -1.
func (b *backlog) add(records []*Record, sign int64) {
	var bytes int64
	for _, r := range records {
		bytes += sign * r.Length()
	}
	flow := records[0].Flow // A sync comes from one writer.
	b.total += bytes
	b.byFlow[flow] += bytes
	if b.byFlow[flow] == 0 {
		delete(b.byFlow, flow)
	}
}

// CrowdedByOthers reports whether a commit would wait long, and mostly for other flows. It would wait
// long if more than one batch is ahead of it, or if the log is full.
func (l *Log) CrowdedByOthers(flow uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.backlog.byFlow[flow]
	others := l.backlog.total - own
	return others > own && (others > device.MaxRun || l.awaitsMove)
}
