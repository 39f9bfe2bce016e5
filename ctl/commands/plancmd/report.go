package plancmd

import (
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"strake/ctl/capacity"
	"strake/ctl/cli"
	"strake/internal/layout"
)

// The largest cell that `make simulate-scale` runs.
const (
	simulatedDevices  = 12_000
	simulatedSegments = 4 << 20
)

// report is the command's output.
type report struct {
	cell        capacity.Cell
	nodes       capacity.Nodes
	showStreams bool // whether the text output shows Streams; the JSON always does

	RawBytes         float64             `json:"raw_bytes"`
	UsableBytes      float64             `json:"usable_bytes"`
	RecommendedBytes float64             `json:"recommended_bytes"`
	OverwriteFill    float64             `json:"overwrite_fill"` // the fill up to which overwrites continue with a server down
	OverwriteBytes   float64             `json:"overwrite_bytes"`
	Read             capacity.Throughput `json:"read"`
	Write            capacity.Throughput `json:"write"`
	Streams          capacity.Streams    `json:"streams"`
	RebuildDevice    capacity.Rebuild    `json:"rebuild_device"`
	RebuildServer    *capacity.Rebuild   `json:"rebuild_server"` // nil if there are too few servers to rebuild onto
	LossNew          capacity.Loss       `json:"loss_new"`
	LossAged         capacity.Loss       `json:"loss_aged"`
	Segments         float64             `json:"segments"`
	MetadataBytes    float64             `json:"metadata_bytes"`
	CanLose          map[string]uint32   `json:"can_lose"` // as in strake status
	CanLoseText      string              `json:"can_lose_text"`
	Warnings         []string            `json:"warnings"`
}

func reportOf(c capacity.Cell, nodes capacity.Nodes) *report {
	r := &report{cell: c, nodes: nodes, RawBytes: c.RawBytes(), UsableBytes: math.Floor(c.UsableBytes()), RecommendedBytes: math.Floor(c.RecommendedBytes()),
		OverwriteFill: c.OverwriteFill(), OverwriteBytes: math.Floor(c.OverwriteBytes()),
		Read: c.Read(), Write: c.Write(), Streams: c.Streams(nodes), RebuildDevice: c.RebuildDevice(), LossNew: c.LossWhenNew(), LossAged: c.LossWhenAged(),
		Segments: c.Segments(), MetadataBytes: c.MetadataBytes()}
	if server, ok := c.RebuildServer(); ok {
		r.RebuildServer = &server
	}
	r.Warnings = cli.OrEmpty(r.warnings())
	return r
}

func (r *report) warnings() (list []string) {
	c := r.cell
	if r.RebuildServer == nil {
		list = append(list, fmt.Sprintf("a failed server cannot be rebuilt until it is replaced: that takes %d servers at %v", c.Geometry.Shards()+1, c.Geometry))
	} else if c.Fill*float64(c.Servers)/float64(c.Servers-1) > 0.95 {
		list = append(list, "at this fill the other servers have no room for the shards of a failed one, beside their reserve")
	}
	if r.OverwriteFill > 0 && c.Fill > r.OverwriteFill {
		list = append(list, "at this fill, overwrites may run out of space and wait while a server is down")
	}
	if n := c.Servers * c.Devices; n > simulatedDevices {
		list = append(list, fmt.Sprintf("%d devices are more than the %d that were simulated; consider several cells", n, simulatedDevices))
	}
	if r.Segments > simulatedSegments {
		list = append(list, fmt.Sprintf("%.0f segments are more than the %d that were simulated; %s", r.Segments, simulatedSegments, fewerSegments(c)))
	}
	return list
}

// fewerSegments advises how to stay within the simulated number of segments.
func fewerSegments(c capacity.Cell) string {
	for c.ShardLength < layout.MaxShardLength {
		c.ShardLength *= 2
		if c.Segments() <= simulatedSegments {
			length := cli.Size(c.ShardLength)
			return "form the cell with --shard-length " + length.String()
		}
	}
	return "use --shard-length 1GiB and a larger --k, or several cells"
}

func (r *report) text(w io.Writer) {
	c := r.cell
	server := "not possible"
	if r.RebuildServer != nil {
		server = rebuildText(*r.RebuildServer)
	}
	cli.Pairs(w, [][2]string{
		{"cell", fmt.Sprintf("%d servers, each with %d x %s and %.4g Gb/s; %v; %.4g%% full", c.Servers, c.Devices, size(c.DeviceBytes), c.LinkRate*8/1e9, c.Geometry, 100*c.Fill)},
		{"raw space", size(r.RawBytes)},
		{"usable space", fmt.Sprintf("%s; plan for %s, which leaves room for a rebuild", size(r.UsableBytes), size(r.RecommendedBytes))},
		{"can lose", r.CanLoseText},
		{"a server down", r.overwriteText()},
		{"read", throughputText(r.Read)},
		{"write", throughputText(r.Write)},
		{"rebuild share", fmt.Sprintf("%.4g%% of the bandwidth, starting %s after the failure", 100*c.RebuildShare, timeText(c.RebuildAfter.Seconds()))},
		{"rebuild a device", rebuildText(r.RebuildDevice)},
		{"rebuild a server", server},
		{"metadata", fmt.Sprintf("%s in %.0f segments; give each metadata server %s of memory", size(r.MetadataBytes), r.Segments, size(max(1<<30, 4*r.MetadataBytes)))},
	})
	if r.showStreams {
		fmt.Fprintln(w)
		r.streamsText(w)
	}
	fmt.Fprintln(w)
	row := func(name string, fresh, aged float64) []string {
		return []string{name, fmt.Sprintf("%.2g", fresh), fmt.Sprintf("%.2g", aged)}
	}
	cli.Table(w, []string{"PROBABILITY OF ANY DATA LOSS", "NEW CELL", "AGED CELL"}, [][]string{
		row(fmt.Sprintf("in a year, if %.4g%% of the devices fail", 100*c.FailureRate), r.LossNew.PerYear, r.LossAged.PerYear),
		row(fmt.Sprintf("if %d devices fail at once", c.Geometry.M+1), r.LossNew.DevicesAtOnce, r.LossAged.DevicesAtOnce),
		row(fmt.Sprintf("if %d servers fail at once", c.Geometry.M+1), r.LossNew.ServersAtOnce, r.LossAged.ServersAtOnce),
	})
	if len(r.Warnings) > 0 {
		fmt.Fprintln(w)
		cli.PrintWarnings(w, r.Warnings)
	}
}

func (r *report) streamsText(w io.Writer) {
	cli.Pairs(w, [][2]string{
		{"client nodes", fmt.Sprintf("%d, each with %.4g Gb/s", r.nodes.Count, r.nodes.LinkRate*8/1e9)},
		{"one reader", streamText(r.Streams.OneReader, "")},
		{"one writer", streamText(r.Streams.OneWriter, "")},
		{"the same file", streamText(r.Streams.SameFile, " read by all nodes together")},
		{"a file each", streamText(r.Streams.OwnFiles, " read by all nodes together")},
	})
}

func (r *report) overwriteText() string {
	if r.OverwriteFill == 0 {
		return "writes wait until it returns"
	}
	return fmt.Sprintf("overwrites continue up to %.0f%% full, with %s of data", math.Floor(100*r.OverwriteFill), size(r.OverwriteBytes))
}

func size(bytes float64) string {
	if bytes >= 1<<63 {
		return fmt.Sprintf("%.1f EiB", bytes/(1<<60))
	}
	return layout.SizeText(uint64(bytes))
}

func throughputText(t capacity.Throughput) string {
	return fmt.Sprintf("at most %s/s (limit: %s)", size(t.Rate), t.LimitedBy)
}

func streamText(t capacity.Throughput, detail string) string {
	return fmt.Sprintf("about %s/s%s (limit: %s)", size(t.Rate), detail, t.LimitedBy)
}

func rebuildText(r capacity.Rebuild) string {
	return fmt.Sprintf("%s (limit: %s)", timeText(r.Seconds), r.LimitedBy)
}

// timeText formats a duration with the low precision that suits an estimate.
func timeText(seconds float64) string {
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{24 * time.Hour, "days"}, {time.Hour, "h"}, {time.Minute, "min"}} {
		if n := seconds / unit.length.Seconds(); n >= 2 {
			return strings.TrimSuffix(fmt.Sprintf("%.1f", n), ".0") + " " + unit.name
		}
	}
	return fmt.Sprintf("%.0f s", seconds)
}
