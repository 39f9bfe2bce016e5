package objective

import "strake/proto/pb"

// The lengths of the two windows, in minutes. The chunk servers use the same lengths.
const (
	shortMinutes = 5
	longMinutes  = 60
)

// Calls counts calls by whether they met their objective.
type Calls struct{ Timely, Late uint64 }

func (c Calls) plus(o Calls) Calls { return Calls{c.Timely + o.Timely, c.Late + o.Late} }

func (c Calls) message() *pb.Calls {
	return &pb.Calls{Timely: c.Timely, Late: c.Late}
}

// window holds the last hour's calls. Minutes count from the Unix epoch, and index it modulo its length.
type window [longMinutes]struct {
	minute uint64
	calls  Calls
}

func (w *window) add(minute uint64, calls Calls) {
	bucket := &w[minute%longMinutes]
	if bucket.minute != minute {
		bucket.minute, bucket.calls = minute, Calls{}
	}
	bucket.calls = bucket.calls.plus(calls)
}

// sum adds up the calls of the given number of minutes, ending with minute now.
func (w *window) sum(now, minutes uint64) (sum Calls) {
	for _, bucket := range w {
		if bucket.minute+minutes > now {
			sum = sum.plus(bucket.calls)
		}
	}
	return sum
}
