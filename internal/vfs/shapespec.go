package vfs

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

// DefaultCache is a ShapeSpec's write-back cache when none is given, in bytes.
const DefaultCache = 16 << 20

// ShapeSpec describes an emulated device. Zero means no limit (and no latency),
// except for Cache.
type ShapeSpec struct {
	Read    int64         // bytes per second
	Write   int64         // bytes per second
	IOPS    int64         // requests per second, reads and writes together
	Latency time.Duration // of each request that goes to the device
	Cache   int64         // un-synced bytes that writes may be ahead of the device; 0 means DefaultCache
}

// ParseShape reads `read=60MiB,write=60MiB,iops=4000,latency=100us,cache=16MiB`.
// Every key may be left out; an empty text is a device without limits. Values
// are spelled as in flags (layout.ParseRate and the like).
// It fails with errs.InvalidArgument, naming the key.
func ParseShape(text string) (ShapeSpec, error) {
	var s ShapeSpec
	seen := map[string]bool{}
	for part := range strings.SplitSeq(text, ",") {
		if strings.TrimSpace(text) == "" {
			break
		}
		key, value, found := strings.Cut(part, "=")
		key, value = strings.ToLower(strings.TrimSpace(key)), strings.TrimSpace(value)
		if !found || seen[key] {
			return ShapeSpec{}, badShape(part, "expected key=value, each key once")
		}
		seen[key] = true
		if err := s.set(key, value); err != nil {
			return ShapeSpec{}, err
		}
	}
	return s, nil
}

func (s *ShapeSpec) set(key, value string) (err error) {
	switch key {
	case "read":
		s.Read, err = parseBytes(key, value, layout.ParseRate)
	case "write":
		s.Write, err = parseBytes(key, value, layout.ParseRate)
	case "cache":
		s.Cache, err = parseBytes(key, value, layout.ParseSize)
	case "iops":
		if s.IOPS, err = layout.ParseOpsRate(value); err != nil || s.IOPS <= 0 {
			return badShape(key+"="+value, "expected a whole number above zero")
		}
	case "latency":
		if s.Latency, err = layout.ParseDuration(value); err != nil || s.Latency < 0 {
			return badShape(key+"="+value, "expected a duration such as 100us")
		}
	default:
		return badShape(key, "unknown key")
	}
	return err
}

func parseBytes(key, value string, parse func(string) (int64, error)) (int64, error) {
	n, err := parse(value)
	switch {
	case err != nil:
		return 0, badShape(key+"="+value, err.Error())
	case n < 1 || n > 1<<60:
		return 0, badShape(key+"="+value, "expected 1 byte to 1EiB")
	}
	return n, nil
}

func badShape(what, why string) error {
	return errs.New(errs.InvalidArgument, "device shape "+strconv.Quote(what), "%s", why).
		WithHint("write it like read=60MiB,write=60MiB,iops=4000,latency=100us")
}

// String returns the text that ParseShape reads. It omits the fields that are zero.
func (s ShapeSpec) String() string {
	var parts []string
	add := func(key string, value any, given bool) {
		if given {
			parts = append(parts, fmt.Sprintf("%s=%v", key, value))
		}
	}
	add("read", s.Read, s.Read > 0)
	add("write", s.Write, s.Write > 0)
	add("iops", s.IOPS, s.IOPS > 0)
	add("latency", s.Latency, s.Latency > 0)
	add("cache", s.Cache, s.Cache > 0)
	return strings.Join(parts, ",")
}
