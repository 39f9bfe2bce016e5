package profile

import (
	"fmt"
	"math"

	"strake/internal/layout"
)

const (
	smallBytes = 64 * kib  // up to this size, the cost depends on the number of requests, not on their bytes
	bulkBytes  = 256 * kib // larger requests are bulk transfers, which the kernel often splits at 512 KiB
	// minHitRatio is the hit ratio below which a cache is not worth a drive.
	minHitRatio = 0.1
	// cacheHeadroom is added to the size at which a cache gets 95% of the possible hits.
	cacheHeadroom = 1.1
)

// Recommendation is how to run a workload on strake.
type Recommendation struct {
	Class       ClassAdvice       `json:"class"`
	Geometry    GeometryAdvice    `json:"geometry"`
	Cache       CacheAdvice       `json:"cache"`
	Reservation ReservationAdvice `json:"reservation"`
	Commands    []string          `json:"commands"`
}

// ClassAdvice is a QoS class.
type ClassAdvice struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// GeometryAdvice is an erasure code.
type GeometryAdvice struct {
	K      int    `json:"k"`
	M      int    `json:"m"`
	Reason string `json:"reason"`
}

// CacheAdvice is the size of a node cache; 0 for none.
type CacheAdvice struct {
	Bytes    int64   `json:"bytes"`
	HitRatio float64 `json:"hit_ratio"`
	Reason   string  `json:"reason"`
}

// ReservationAdvice is a rate at the devices, in one of the two units; both are 0 for none.
type ReservationAdvice struct {
	BytesPerS int64  `json:"bytes_per_s"`
	IOPS      int64  `json:"iops"`
	Reason    string `json:"reason"`
}

func recommend(p *Profile) Recommendation {
	r := Recommendation{Class: p.adviseClass(), Geometry: p.adviseGeometry(), Cache: p.adviseCache()}
	r.Reservation = p.adviseReservation(r.Geometry)
	r.Commands = []string{fmt.Sprintf("strake volume create NAME --size SIZE --k %d --m %d --class %s", r.Geometry.K, r.Geometry.M, r.Class.Name)}
	if r.Cache.Bytes > 0 {
		r.Commands = append(r.Commands, "strake agent serve --cache-dir DIR --cache-size "+flagSize(r.Cache.Bytes))
	}
	switch reserve := "strake reserve create JOB --class " + r.Class.Name; {
	case r.Reservation.IOPS > 0:
		r.Commands = append(r.Commands, fmt.Sprintf("%s --iops %d", reserve, r.Reservation.IOPS))
	case r.Reservation.BytesPerS > 0:
		r.Commands = append(r.Commands, reserve+" --bandwidth "+flagSize(r.Reservation.BytesPerS))
	}
	return r
}

// bytesOver returns the bytes in requests larger than a power of two.
func (d Direction) bytesOver(size int64) int64 {
	_, bytes := d.Sizes.upTo(size)
	return d.Bytes - bytes
}

// smallShare is the share of the bytes that small requests carry.
func (p *Profile) smallShare() float64 {
	return 1 - ratio(p.Read.bytesOver(smallBytes)+p.Write.bytesOver(smallBytes), p.bytes())
}

func (p *Profile) adviseClass() ClassAdvice {
	smallReads, _ := p.Read.Sizes.upTo(smallBytes)
	largeWrites := ratio(p.Write.bytesOver(smallBytes), p.bytes())
	switch {
	case p.transfers() == 0:
		return ClassAdvice{"training", "The trace has no reads or writes, so the default class stands."}
	case largeWrites > 0.5:
		return ClassAdvice{"checkpoint", fmt.Sprintf("Writes larger than 64 KiB carry %s of the bytes. This class keeps bulk writes from delaying readers.", percent(largeWrites))}
	case ratio(smallReads, p.transfers()) >= 2.0/3 && p.smallShare() >= 0.5 && p.Read.Sequential < 0.5:
		return ClassAdvice{"inference", fmt.Sprintf("Reads of at most 64 KiB are %s of the requests, and %s of the reads are sequential, so latency matters most. "+
			"This class has a latency target.", percent(ratio(smallReads, p.transfers())), percent(p.Read.Sequential))}
	case p.ReadShareBytes >= 0.5 && (p.smallShare() < 0.5 || p.Read.Sequential >= 0.5):
		return ClassAdvice{"training", fmt.Sprintf("Reads carry %s of the bytes. Of those, %s are in requests larger than 64 KiB, and %s of the reads are sequential. "+
			"This class is for bulk reads.", percent(p.ReadShareBytes), percent(ratio(p.Read.bytesOver(smallBytes), p.Read.Bytes)), percent(p.Read.Sequential))}
	}
	return ClassAdvice{"training", fmt.Sprintf("Neither small reads nor bulk writes dominate (%s of the requests are reads), so the default class fits.", percent(p.ReadShare))}
}

func (p *Profile) adviseGeometry() GeometryAdvice {
	bulk := ratio(p.Read.bytesOver(bulkBytes)+p.Write.bytesOver(bulkBytes), p.bytes())
	if bulk >= 0.8 {
		return GeometryAdvice{8, 3, fmt.Sprintf("Requests larger than 256 KiB carry %s of the bytes, so wide stripes fill up. 8+3 takes 1.375 times the data's size. "+
			"It needs 11 servers and one to rebuild onto; with fewer, use 4+2.", percent(bulk))}
	}
	return GeometryAdvice{4, 2, fmt.Sprintf("Requests larger than 256 KiB carry %s of the bytes. With 4+2 a small write goes to 3 servers and a degraded read to 4; "+
		"with 8+3 they go to 4 and 8. It needs 6 servers and one to rebuild onto.", percent(bulk))}
}

func (p *Profile) adviseCache() CacheAdvice {
	w := p.WorkingSet
	overwritten := ratio(w.ReadBytes+w.WrittenBytes-w.Bytes, w.ReadBytes)
	switch {
	case p.Read.Requests == 0:
		return CacheAdvice{Reason: "The trace has no reads."}
	case w.RereadShare < minHitRatio:
		return CacheAdvice{Reason: fmt.Sprintf("%s of the reads repeat earlier ones, too few for a cache. If the job reads its %s again after the trace ends, as in a second epoch, "+
			"a cache of that size serves it.", percent(w.RereadShare), layout.RoundSizeText(w.ReadBytes))}
	case overwritten > 0.5:
		return CacheAdvice{Reason: fmt.Sprintf("The trace also writes %s of the data that it reads, and the node cache holds only snapshots and tags. "+
			"The chunk servers' read caches serve the repeated reads if together they hold %s.", percent(overwritten), layout.RoundSizeText(w.ReadBytes))}
	}
	var knee, reached CachePoint
	var size int64
	for _, point := range w.Cache {
		if size == 0 && point.HitRatio >= 0.95*w.RereadShare {
			knee, size = point, roundUpSize(float64(point.Bytes)*cacheHeadroom)
		}
		if point.Bytes <= size {
			reached = point
		}
	}
	return CacheAdvice{size, reached.HitRatio, fmt.Sprintf("%s of the reads repeat earlier ones, and %s of cache serves 95%% of those. The size adds a tenth. "+
		"Read the data from a snapshot or tag, because volumes are not cached.", percent(w.RereadShare), layout.RoundSizeText(knee.Bytes))}
}

// adviseReservation counts work at the devices, as reservations do.
func (p *Profile) adviseReservation(g GeometryAdvice) ReservationAdvice {
	if p.Timeline == nil || p.transfers() == 0 {
		return ReservationAdvice{Reason: "The trace gives no rate, because it has no times or no reads and writes."}
	}
	reason := fmt.Sprintf("This covers 95%% of the %s windows that have any I/O", secondsText(p.Timeline.WindowSeconds))
	if p.Write.Requests > 0 {
		reason += ", parity included"
	}
	reason += ". If the traced job was waiting for storage, it could use more."
	if p.Timeline.WindowSeconds < 1 {
		reason += " Short windows overstate the need: record at least 20 s."
	}
	if p.smallShare() >= 0.5 {
		ops := p.windows.busyRate(func(read, write load) float64 {
			return float64(read.requests) + float64(write.requests)*float64(writeShards(p.Write.Sizes.P50, g))
		})
		return ReservationAdvice{IOPS: roundUp(ops), Reason: "Small requests cost by their number. " + reason}
	}
	rate := p.windows.busyRate(func(read, write load) float64 {
		return float64(read.bytes) + float64(write.bytes)*float64(g.K+g.M)/float64(g.K)
	})
	return ReservationAdvice{BytesPerS: roundUpSize(rate), Reason: reason}
}

// writeShards is the number of devices that a write of some bytes goes to.
func writeShards(bytes int64, g GeometryAdvice) int {
	geometry := layout.Geometry{K: uint8(g.K), M: uint8(g.M)}
	return geometry.Participants(geometry.ShapeFor(layout.Blocks(min(max(bytes, 1), mib)), 0)).Count()
}

// roundUp rounds up to a whole number with two significant digits.
func roundUp(v float64) int64 {
	step := math.Pow(10, max(0, math.Floor(math.Log10(max(v, 1)))-1))
	return int64(math.Ceil(v/step-1e-9) * step)
}

// roundUpSize rounds up to two significant digits of MiB, GiB or TiB.
func roundUpSize(bytes float64) int64 {
	unit := int64(mib)
	for bytes >= float64(unit)*10*1024 && unit < 1<<40 {
		unit <<= 10
	}
	return min(max(1, roundUp(bytes/float64(unit))), math.MaxInt64/unit) * unit
}

// flagSize writes a whole number of MiB as a flag takes it.
func flagSize(bytes int64) string { return layout.ExactSizeText(bytes, 1<<40) }
