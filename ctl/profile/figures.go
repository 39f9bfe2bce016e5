package profile

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"strake/internal/layout"
)

// This file formats a profile's metrics for the text report and the HTML page.

const none = "-"

// Headline names the trace and its extent.
func (p *Profile) Headline() string {
	s := fmt.Sprintf("%s (%s): %s", Printable(p.Trace), p.Format, layout.CountText(uint64(p.Requests), "request", "requests"))
	if p.Seconds > 0 {
		s += " in " + secondsText(p.Seconds)
	}
	return s
}

// Printable returns a name, quoted if it has characters that a terminal would act on.
func Printable(name string) string {
	if !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(name)
	}
	return name
}

// table compares reads and writes. The first row is the heading.
func (p *Profile) table() [][]string {
	rows := [][]string{{"", "READ", "WRITE"}}
	add := func(name string, cell func(Direction) string) {
		row := []string{name, none, none}
		for i, d := range []Direction{p.Read, p.Write} {
			if d.Requests > 0 {
				row[1+i] = cell(d)
			}
		}
		rows = append(rows, row)
	}
	add("requests", func(d Direction) string {
		return fmt.Sprintf("%d (%s)", d.Requests, percent(ratio(d.Requests, p.transfers())))
	})
	add("bytes", func(d Direction) string {
		return layout.RoundSizeText(d.Bytes) + " (" + percent(ratio(d.Bytes, p.bytes())) + ")"
	})
	if p.Timeline != nil {
		add("mean rate", func(d Direction) string { return fmt.Sprintf("%s, %s IOPS", rateText(d.MiBPerS), numberText(d.IOPS)) })
		add("peak rate", func(d Direction) string { return rateText(d.PeakMiBPerS) })
	}
	add("size p50, p99, max", func(d Direction) string {
		return layout.RoundSizeText(d.Sizes.P50) + ", " + layout.RoundSizeText(d.Sizes.P99) + ", " + layout.RoundSizeText(d.Sizes.Max)
	})
	add("sequential", func(d Direction) string { return percent(d.Sequential) })
	add("strided", func(d Direction) string { return percent(d.Strided) })
	add("aligned to 4 KiB", func(d Direction) string { return percent(d.Aligned) })
	if p.Read.Latency != nil || p.Write.Latency != nil {
		for i, name := range []string{"p50", "p90", "p99", "p99.9", "max"} {
			add("latency "+name, func(d Direction) string { return d.Latency.Cells()[i] })
		}
	}
	return rows
}

// Cells returns p50, p90, p99, p99.9 and the maximum as text. l may be nil.
func (l *Latency) Cells() []string {
	if l == nil {
		return []string{none, none, none, none, none}
	}
	var cells []string
	for _, us := range []float64{l.P50, l.P90, l.P99, l.P999, l.Max} {
		cells = append(cells, secondsText(us/1e6))
	}
	return cells
}

// facts returns the metrics that are not in the table.
func (p *Profile) facts() (list [][2]string) {
	add := func(name, format string, args ...any) {
		list = append(list, [2]string{name, fmt.Sprintf(format, args...)})
	}
	if f := p.Flush; f.Latency != nil {
		add("flushes", "%d; latency p50 %s, p99 %s", f.Requests, secondsText(f.Latency.P50/1e6), secondsText(f.Latency.P99/1e6))
	} else if f.Requests > 0 {
		add("flushes", "%d", f.Requests)
	}
	if p.Discard.Requests > 0 {
		add("discards", "%d, %s", p.Discard.Requests, layout.RoundSizeText(p.Discard.Bytes))
	}
	if d := p.Depth; d != nil {
		add("queue depth", "mean %s, or %s while busy; p50 %d, p99 %d, max %d", numberText(d.Mean), numberText(d.MeanBusy), d.P50, d.P99, d.Max)
	} else {
		add("queue depth, latency", "unknown: the trace does not record completions")
	}
	w, about := p.WorkingSet, ""
	if w.Estimated {
		about = "about "
	}
	add("working set", "%s%s: %s read, %s written; %s of the reads repeat", about, layout.RoundSizeText(w.Bytes), layout.RoundSizeText(w.ReadBytes), layout.RoundSizeText(w.WrittenBytes), percent(w.RereadShare))
	if p.Timeline == nil {
		add("rates, bursts", "unknown: the trace has no times")
		return list
	}
	add("idle", "%s of the windows of %s", percent(p.Timeline.IdleShare), secondsText(p.Timeline.WindowSeconds))
	add("read bursts", "%s", p.Read.Bursts.text())
	add("write bursts", "%s", p.Write.Bursts.text())
	return list
}

func (b *Bursts) text() string {
	if b == nil {
		return "none"
	}
	s := fmt.Sprintf("%d of %s in %s", b.Count, layout.RoundSizeText(b.MeanBytes), secondsText(b.MeanSeconds))
	if b.Count > 1 {
		s += ", every " + secondsText(b.PeriodSeconds)
	}
	return s + ", with " + percent(b.Share) + " of the bytes"
}

func (p *Profile) fileTable() [][]string {
	heading := "FILE"
	if p.FileCount > len(p.Files) {
		heading = fmt.Sprintf("FILE (%d OF %d)", len(p.Files), p.FileCount)
	}
	rows := [][]string{{heading, "REQUESTS", "READ", "WRITTEN"}}
	for _, f := range p.Files {
		rows = append(rows, []string{Printable(f.Name), fmt.Sprint(f.Requests), layout.RoundSizeText(f.ReadBytes), layout.RoundSizeText(f.WriteBytes)})
	}
	return rows
}

// advice returns each setting, its value and the reason.
func (r Recommendation) advice() [][3]string {
	cache, reservation := "none", "none"
	if r.Cache.Bytes > 0 {
		cache = fmt.Sprintf("%s, for %s hits", flagSize(r.Cache.Bytes), percent(r.Cache.HitRatio))
	}
	if r.Reservation.IOPS > 0 {
		reservation = fmt.Sprintf("%d IOPS", r.Reservation.IOPS)
	} else if r.Reservation.BytesPerS > 0 {
		reservation = flagSize(r.Reservation.BytesPerS) + "/s"
	}
	return [][3]string{
		{"class", r.Class.Name, r.Class.Reason},
		{"geometry", fmt.Sprintf("%d+%d", r.Geometry.K, r.Geometry.M), r.Geometry.Reason},
		{"node cache", cache, r.Cache.Reason},
		{"reservation", reservation, r.Reservation.Reason},
	}
}

func percent(share float64) string {
	return strings.TrimSuffix(fmt.Sprintf("%.1f", 100*share), ".0") + "%"
}

func rateText(mibPerS float64) string {
	return layout.RoundSizeText(int64(min(mibPerS*mib, 1<<62))) + "/s"
}

// numberText writes at least three significant digits, without an exponent above 1.
func numberText(v float64) string {
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}

func secondsText(s float64) string {
	switch {
	case s >= 1:
		return numberText(s) + " s"
	case s >= 1e-3:
		return numberText(s*1e3) + " ms"
	}
	return numberText(s*1e6) + " us"
}
