package profile

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// FioFile is the only file that a fio job touches, in the directory where fio runs.
	FioFile = "strake-profile.dat"

	maxFioFile    = 4 * gib
	maxFioBuffers = 1 * gib // for all requests in flight
	maxFioBlock   = 256 * mib
	maxFioDepth   = 1024
	maxFioSeconds = 600
)

// FioJob returns a fio job that resembles the load. It contains no text from the trace, so it
// cannot name a traced file or device. Error: InvalidArgument without reads and writes.
func (p *Profile) FioJob() ([]byte, error) {
	if p.transfers() == 0 {
		return nil, errs.New(errs.InvalidArgument, "write a fio job", "the trace has no reads or writes")
	}
	j := &fioJob{Profile: p}
	j.printf("; Written by strake profile, from a trace of %d requests.", p.Requests)
	j.printf("; Run it in a directory on the file system to test. It creates or overwrites %s there.", FioFile)
	j.printf("[profile]\nfilename=%s\nioengine=libaio", FioFile)
	largest := j.sizes()
	j.pattern()
	j.extent(largest)
	j.pace()
	return j.out.Bytes(), nil
}

type fioJob struct {
	*Profile
	out bytes.Buffer
}

func (j *fioJob) printf(format string, args ...any) { fmt.Fprintf(&j.out, format+"\n", args...) }

// directions returns the reads and the writes. One that is absent takes the other's statistics.
func (j *fioJob) directions() (read, write Direction) {
	switch {
	case j.Read.Requests == 0:
		return j.Write, j.Write
	case j.Write.Requests == 0:
		return j.Read, j.Read
	}
	return j.Read, j.Write
}

// sizes writes the request sizes and returns the largest.
func (j *fioJob) sizes() (largest int64) {
	read, write := j.directions()
	direct := min(read.Aligned, write.Aligned) >= 0.5
	var splits []string
	multiples := true // all sizes are multiples of the smallest, to which fio otherwise rounds them
	for _, d := range []Direction{read, write} {
		var parts []string
		var smallest int64
		for i, share := range wholePercents(d) {
			b := d.Sizes.Histogram[i]
			size := min(b.Bytes/b.Requests, maxFioBlock)
			if direct {
				size = max(1, (size+layout.BlockSize/2)/layout.BlockSize) * layout.BlockSize
			}
			if share > 0 {
				parts, largest = append(parts, fmt.Sprintf("%d/%d", size, share)), max(largest, size)
				smallest = cmp.Or(smallest, size)
				multiples = multiples && size%smallest == 0
			}
		}
		splits = append(splits, strings.Join(parts, ":"))
	}
	j.printf("bssplit=%s", strings.Join(splits, ","))
	if !multiples {
		j.printf("bs_unaligned=1")
	}
	if direct {
		j.printf("direct=1")
	} else {
		j.printf("; Most requests are not aligned, as direct I/O requires.\ndirect=0")
	}
	return largest
}

// wholePercents returns each size bucket's share of the requests. They add up to 100.
func wholePercents(d Direction) (shares []int64) {
	var requests, given int64
	for _, b := range d.Sizes.Histogram {
		requests += b.Requests
		upToHere := int64(math.Round(100 * ratio(requests, d.Requests)))
		shares, given = append(shares, upToHere-given), upToHere
	}
	return shares
}

func (j *fioJob) pattern() {
	read, write := j.directions()
	random := func(d Direction) int {
		if d.Sequential < 0.05 { // random requests are adjacent that often by chance
			return 100
		}
		return int(math.Round(100 * (1 - d.Sequential)))
	}
	prefix := ""
	if max(random(read), random(write)) > 5 {
		prefix = "rand"
		j.printf("percentage_random=%d,%d", random(read), random(write))
		// With its map of unused blocks, fio shortens requests to fit the gaps.
		if read.Sizes.Min != write.Sizes.Max || read.Sizes.Max != write.Sizes.Min || j.WorkingSet.RereadShare > minHitRatio {
			j.printf("norandommap=1")
		}
	}
	switch {
	case j.Write.Requests == 0:
		j.printf("rw=%sread", prefix)
	case j.Read.Requests == 0:
		j.printf("rw=%swrite", prefix)
	default:
		j.printf("rw=%srw\nrwmixread=%d", prefix, min(max(int(math.Round(100*j.ReadShare)), 1), 99))
	}
	if j.Flush.Requests > 0 && j.Write.Requests > 0 {
		j.printf("fsync=%d", max(1, int64(math.Round(ratio(j.Write.Requests, j.Flush.Requests)))))
	}
}

// extent writes the file's size and the queue depth.
func (j *fioJob) extent(largest int64) {
	size := j.WorkingSet.Bytes
	if size > maxFioFile {
		j.printf("; The working set is %s. Raise size to that if the file system has room.", layout.RoundSizeText(size))
	}
	j.printf("size=%dm", (min(max(size, 8*largest), maxFioFile)+mib-1)/mib)
	if j.Depth == nil {
		j.printf("; The trace does not record the queue depth.\niodepth=%d", min(16, maxFioBuffers/largest))
		return
	}
	j.printf("iodepth=%d", max(1, min(int64(j.Depth.P99), maxFioDepth, maxFioBuffers/largest)))
}

// pace writes how long and how fast the job runs.
func (j *fioJob) pace() {
	if j.Seconds < 1 {
		j.printf("; The trace has no times or is shorter than a second, so this moves its bytes at full speed.\nio_size=%d", j.bytes())
		return
	}
	j.printf("time_based=1\nruntime=%dms", int64(min(j.Seconds, maxFioSeconds)*1e3))
	main := slices.MaxFunc([]Direction{j.Read, j.Write}, func(a, b Direction) int { return cmp.Compare(a.Bytes, b.Bytes) })
	if b := main.Bursts; b != nil && b.Count > 1 && b.Share*ratio(main.Bytes, j.bytes()) >= 0.8 {
		j.printf("; Bursts at full speed, with pauses between them.\nthinktime_blocks=%d\nthinktime=%dus",
			j.transfers()/int64(b.Count), int64(min(max(b.PeriodSeconds-b.MeanSeconds, 0), maxFioSeconds)*1e6))
		return
	}
	read, write := j.directions()
	// Not rate_iops: fio takes that to mean requests of the smallest size.
	rate := func(d Direction) int64 { return max(1, int64(math.Round(d.MiBPerS*mib))) }
	j.printf("; Remove rate to see how fast the storage can run this load.\nrate=%d,%d", rate(read), rate(write))
}
