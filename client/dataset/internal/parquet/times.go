package parquet

import (
	"time"

	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

const (
	secondsPerDay = 24 * 60 * 60
	// julianEpoch is the Julian day of 1 January 1970.
	julianEpoch = 2440588
)

// unit is the resolution of a time or a timestamp.
type unit struct {
	perSecond int64
	clock     string // the layout of a time of day, with all the unit's digits
}

func (u unit) time(n int64) time.Time {
	return time.Unix(n/u.perSecond, n%u.perSecond*(1e9/u.perSecond)).UTC()
}

// timeForm returns the form that inUnit makes for a column's unit.
func timeForm(stored format.TimeUnit, inUnit func(unit) form) (form, error) {
	switch stored.Value.(type) {
	case *format.MilliSeconds:
		return inUnit(unit{1e3, "15:04:05.000"}), nil
	case *format.MicroSeconds:
		return inUnit(unit{1e6, "15:04:05.000000"}), nil
	case *format.NanoSeconds:
		return inUnit(unit{1e9, "15:04:05.000000000"}), nil
	}
	return nil, unsupported("its unit of time is not supported")
}

func timeOfDay(u unit) form {
	return func(out []byte, v pq.Value) ([]byte, error) {
		n := integer(v)
		if n < 0 || n >= secondsPerDay*u.perSecond {
			return nil, unsupported("the time %d is not within a day", n)
		}
		return appendTime(out, u.time(n), u.clock), nil
	}
}

func timestamp(isUTC bool) func(unit) form {
	return func(u unit) form {
		layout := time.DateOnly + "T" + u.clock
		if isUTC {
			layout += "Z"
		}
		return func(out []byte, v pq.Value) ([]byte, error) { return appendTime(out, u.time(v.Int64()), layout), nil }
	}
}

func appendDate(out []byte, v pq.Value) ([]byte, error) {
	return appendTime(out, time.Unix(integer(v)*secondsPerDay, 0).UTC(), time.DateOnly), nil
}

// appendInt96 writes a timestamp of Spark and Impala, which has the nanoseconds of a day, and the Julian day.
func appendInt96(out []byte, v pq.Value) ([]byte, error) {
	words := v.Int96()
	nanoseconds, day := int64(words[1])<<32|int64(words[0]), int64(int32(words[2]))
	if nanoseconds < 0 || nanoseconds >= secondsPerDay*1e9 { // Spark writes this after an overflow.
		return nil, unsupported("a timestamp has %d nanoseconds in its day", nanoseconds)
	}
	return appendTime(out, time.Unix((day-julianEpoch)*secondsPerDay, nanoseconds).UTC(), "2006-01-02T15:04:05.000000000"), nil
}

func appendTime(out []byte, t time.Time, layout string) []byte {
	return append(t.AppendFormat(append(out, '"'), layout), '"')
}
