// Package history records the concurrent operations of several clients on single blocks of volumes, and
// checks with porcupine whether the history is linearizable: whether each operation can have taken effect at
// one instant between its start and its end.
//
// A [Fighter] is such a client. docs/guarantees.md#guarantees makes promises about a block that
// several clients write in turn, each under its own lease. Only two kinds of operation can test them: durable
// writes, and reads whose reader still held its lease afterwards, which a durable write proves. A fenced writer may
// serve stale data, and an unflushed write may be lost with its writer.
package history

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// maxReported bounds the operations that an error lists.
const maxReported = 50

// Log is a history. It is safe for concurrent use. Call Check last.
type Log struct {
	mu   sync.Mutex
	next int64
	ops  []*Op // guarded by mu
}

// Op is one operation on a block.
type Op struct {
	log        *Log
	client     int
	input      input
	begin, end int64 // positions in the order of starts and ends; end is 0 if it never ended
	refused    bool
	got        uint64 // the value that a read returned
}

type input struct {
	block uint64
	write bool
	value uint64
}

// Write begins a write. Its value must be unique among all writes. The initial value of a block is 0.
func (l *Log) Write(client int, block, value uint64) *Op {
	return l.begin(client, input{block, true, value})
}

// Read begins a read.
func (l *Log) Read(client int, block uint64) *Op { return l.begin(client, input{block: block}) }

func (l *Log) begin(client int, in input) *Op {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next++
	o := &Op{log: l, client: client, input: in, begin: l.next}
	l.ops = append(l.ops, o)
	return o
}

// Add adds the log of a client that runs in another process. The lines `write BLOCK VALUE AT` and `read BLOCK
// AT` begin an operation, and `done VALUE AT` ends the latest one. AT is a time in nanoseconds on a clock
// that all clients share. Other lines and a truncated last line are ignored. Use either Add or Write and Read
// on a Log, but not both.
func (l *Log) Add(client int, notes string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var last *Op
	for line := range strings.Lines(notes) {
		if !strings.HasSuffix(line, "\n") {
			break
		}
		var in input
		var value uint64
		var at int64
		if n, _ := fmt.Sscanf(line, "write %d %d %d", &in.block, &in.value, &at); n == 3 {
			in.write = true
		} else if n, _ := fmt.Sscanf(line, "read %d %d", &in.block, &at); n != 2 {
			if n, _ := fmt.Sscanf(line, "done %d %d", &value, &at); n == 2 && last != nil {
				last.end, last.got, last = at, value, nil
			}
			continue
		}
		last = &Op{log: l, client: client, input: in, begin: at}
		l.ops = append(l.ops, last)
	}
}

// Until drops the reads that ended after a given time. Logs that are collected from running clients one after
// another are not a consistent snapshot: a read may have seen a value that was written after the writer's log
// was collected.
func (l *Log) Until(at int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ops = slices.DeleteFunc(l.ops, func(o *Op) bool { return !o.input.write && o.end > at })
}

// Unnoted counts the reads that returned a value which no recorded write has. Either the logs are still
// incomplete, or a read returned a value that was never written.
func (l *Log) Unnoted() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	written := map[input]bool{}
	for _, o := range l.ops {
		if o.input.write {
			written[o.input] = true
		}
	}
	for _, o := range l.ops {
		if !o.input.write && o.end > 0 && o.got != 0 && !written[input{o.input.block, true, o.got}] {
			n++
		}
	}
	return n
}

// Done ends an operation. For a read, value is what it returned. An operation that never ends may have taken
// effect at any time after its start.
func (o *Op) Done(value uint64) {
	o.log.mu.Lock()
	defer o.log.mu.Unlock()
	o.log.next++
	o.end, o.got = o.log.next, value
}

// Refused records that a write has not taken effect and never will.
func (o *Op) Refused() {
	o.log.mu.Lock()
	defer o.log.mu.Unlock()
	o.refused = true
}

// Len returns the number of operations that have ended.
func (l *Log) Len() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.ops {
		if o.end > 0 {
			n++
		}
	}
	return n
}

// Check returns an error unless the history of every block is linearizable.
func (l *Log) Check(within time.Duration) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	blocks := map[uint64][]porcupine.Operation{}
	seen := l.firstSeen()
	for i, o := range l.ops {
		if o.refused || o.end == 0 && !o.input.write {
			continue
		}
		end, client := o.end, o.client
		if end == 0 { // its client has moved on, so porcupine needs another client id
			end, client = seen[o.input], len(l.ops)+i
		}
		if end == 0 {
			continue // no read saw it, so it may as well not have taken effect yet
		}
		b := o.input.block
		if end < o.begin {
			return fmt.Errorf("block %d: value %d was read before its write began", b, o.input.value)
		}
		blocks[b] = append(blocks[b], porcupine.Operation{ClientId: client, Input: o.input, Call: o.begin, Output: o.got, Return: end})
	}
	for b, ops := range blocks { // the first failing block is reported; the order does not matter
		if r := porcupine.CheckOperationsTimeout(register(), ops, within); r != porcupine.Ok {
			return fmt.Errorf("block %d: its %d operations are not linearizable (%v); the last of them: %v", b, len(ops), r, ops[max(0, len(ops)-maxReported):])
		}
	}
	return nil
}

// firstSeen returns, for each write that was read, the end time of the first read that saw it. A write that
// never ended took effect before that time. Without this bound, such a write would overlap every later
// operation, and the search would not finish.
func (l *Log) firstSeen() map[input]int64 {
	seen := map[input]int64{}
	for _, o := range l.ops {
		if o.input.write || o.end == 0 {
			continue
		}
		w := input{block: o.input.block, write: true, value: o.got}
		if at, ok := seen[w]; !ok || o.end < at {
			seen[w] = o.end
		}
	}
	return seen
}

// register models a block, which holds the value that was written last.
func register() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return uint64(0) },
		Step: func(state, in, out any) (bool, any) {
			i := in.(input)
			if i.write {
				return true, i.value
			}
			return out.(uint64) == state.(uint64), state
		},
	}
}
