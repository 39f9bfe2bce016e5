package sched

// SlowedRate is mclock.Core.SlowedRate for the flow of a tag.
func (q *QoS) SlowedRate(tag Tag) (ceiling, reserved int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.core.SlowedRate(tag.key(), tag.Write)
}
