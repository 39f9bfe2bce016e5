package ctl

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"strake/chunkd"
	"strake/client"
	"strake/internal/vfs"
	"strake/meta"
	"strake/meta/replica"
	"strake/meta/server"
)

// watchedCell is an upkeepCell with metrics, whose servers are on hosts that the test chooses.
type watchedCell struct {
	*upkeepCell
	test    *testing.T
	metrics string
}

func startWatchedCell(t *testing.T, hosts ...string) *watchedCell {
	t.Helper()
	c := &watchedCell{upkeepCell: &upkeepCell{t: t, address: freeAddress(t)}, test: t, metrics: freeAddress(t)}
	c.startMeta()
	for _, host := range hosts {
		c.addServer(host)
	}
	return c
}

// startMeta starts a metadata server on an empty directory.
func (c *watchedCell) startMeta() {
	m, err := meta.Start(c.t.Context(), meta.Config{Policy: policy(), Listen: c.address, Dir: c.t.TempDir(), Metrics: c.metrics, Logger: slog.New(slog.DiscardHandler),
		ShardLength: 4 << 20, Timing: server.Timing{ServerSilence: time.Second, Control: 50 * time.Millisecond}})
	must(c.t, err)
	c.meta = m
	c.t.Cleanup(func() { must(c.t, m.Close()) })
}

func (c *watchedCell) addServer(host string) {
	dir := c.t.TempDir()
	s, err := chunkd.Start(c.t.Context(), chunkd.Config{Policy: policy(), Cell: c.address, Listen: "127.0.0.1:0", Control: "127.0.0.1:0", Domain: "z/r/" + host,
		Devices: []string{dir}, Logger: slog.New(slog.DiscardHandler)})
	must(c.t, err)
	c.dirs = append(c.dirs, dir)
	c.t.Cleanup(func() { must(c.t, s.Close()) })
}

// exports waits until a gauge with the given label value, if any, has a value.
func (c *watchedCell) exports(name, label string, want float64) {
	c.t.Helper()
	c.eventually(name+" "+label, func() string {
		family := scrape(c.test, c.metrics)[name]
		for _, m := range family.GetMetric() {
			matches := label == ""
			for _, l := range m.Label {
				matches = matches || l.GetValue() == label
			}
			if matches && m.GetGauge().GetValue() == want {
				return ""
			}
		}
		return fmt.Sprintf("not %v: %v", want, family)
	})
}

func TestAFileSystemWithoutANameServerIsReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startWatchedCell(t, "a", "b") // which run none, like those of an older release
		c.says("fs create runs --size 1MiB", 0)
		c.says("status", 0, "!runs")
		c.comesToSay("status", 1, "file system runs is not served", "this release")
		c.exports("strake_cell_conditions", "name_server_down", 1)
		c.exports("strake_fs_serving", "runs", 0)
		c.says("fs rm runs --force --yes", 0)
		c.comesToSay("status", 0, "!runs")
	})
}

func TestAVolumeThatOneHostWouldBreakIsReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const risk = "volume v would not survive the loss of one host"
		c := startWatchedCell(t, "a", "a", "b")
		c.says("volume create safe --size 1MiB --k 1 --m 1", 0, "!survive")
		c.comesToSay("status", 0, "!survive")
		c.says("volume create v --size 1MiB --k 2 --m 1", 0, "warning: "+risk, "--k 1 --m 1")
		c.says("status", 1, risk)
		c.says("explain volume v", 0, "not healthy", risk)
		c.says("explain volume safe", 0, "safe is healthy", "!survive")
		c.exports("strake_cell_conditions", "host_loss", 1)
		c.exports("strake_cell_health", "", 1)

		file := filepath.Join(t.TempDir(), "in")
		must(t, os.WriteFile(file, []byte(strings.Repeat("data", 1024)), 0o644))
		c.says("volume import v "+file, 0)
		c.addServer("c") // The segments that exist then move by themselves.
		c.comesToSay("status", 0, "!survive")
		c.exports("strake_cell_conditions", "host_loss", 0)
	})
}

func TestOneHostAndASharedFileSystemAreWarnings(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startWatchedCell(t, "a", "a")
		wants := []string{"warning: the whole cell is on one host", "warning: devices 1, 2 share one file system"}
		c.comesToSay("status", 0, wants...)
		c.says("volume create v --size 1MiB", 0, wants...)
		c.says("explain volume v", 0, append(wants, "v is healthy")...)
		c.exports("strake_cell_conditions", "single_host", 1)
		c.exports("strake_cell_conditions", "shared_file_system", 1)
		c.exports("strake_cell_health", "", 0)
		for _, absent := range []string{"bad_parity", "server_replaced", "shards_share_host"} {
			c.exports("strake_cell_conditions", absent, 0)
		}

		disk, err := vfs.MountOf(c.dirs[0])
		must(t, err)
		var status client.CellStatus
		asked(t, c.address, &status, "status")
		if status.TotalBytes != disk.Total || status.OtherBytes > disk.Total || len(status.Warnings) < 2 {
			t.Errorf("on a file system of %d bytes: %+v", disk.Total, status)
		}
		c.exports("strake_cell_bytes", "total", float64(disk.Total))
		tooLarge := fmt.Sprintf("--size %d", disk.Total/4*3>>12<<12) // 1+1 stores it twice
		refusedAll(t, c.address, []refusal{
			{"volume create large " + tooLarge, "no-space", "share a file system"},
			{"volume resize v " + tooLarge, "no-space", "share a file system"},
		})
		c.says("volume create large --overcommit "+tooLarge, 0)
	})
}

func TestADeviceThatCannotCreateFilesIsReportedBeforeAnyWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const refusal = "device 1 of server 1 refuses new shards: create a file in"
		c := startWatchedCell(t, "a", "b")
		shards := filepath.Join(c.dirs[0], "shards")
		must(t, os.WriteFile(shards+".file", nil, 0o600))
		swap := func() {
			must(t, unix.Renameat2(unix.AT_FDCWD, shards, unix.AT_FDCWD, shards+".file", unix.RENAME_EXCHANGE))
		}
		swap() // unlike permissions, this also stops root
		c.comesToSay("status", 1, refusal)
		c.says("volume create v --size 1MiB", 0, refusal)
		c.says("explain volume v", 0, "not healthy", "writes are stalled", refusal)
		c.says("server ls", 0, "device 1 gets no new shards")
		c.exports("strake_cell_conditions", "device_refusing", 1)
		swap()
		c.comesToSay("status", 0)
	})
}

func TestServersThatAnEmptyMetadataServerRejectsAreReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startWatchedCell(t, "a")
		must(t, c.meta.Close())
		c.startMeta()
		c.comesToSay("status", 1, "is being rejected", "mount the right one")
		c.exports("strake_cell_conditions", "server_rejected", 1)
	})
}

func TestStatusExitsWith2WithoutAQuorum(t *testing.T) {
	bubble(t, func(t *testing.T) {
		peers, metrics := []string{freeAddress(t), freeAddress(t), freeAddress(t)}, []string{freeAddress(t), "", ""}
		var servers []*meta.Server
		for i, address := range peers {
			m, err := meta.Start(t.Context(), meta.Config{Policy: policy(), Listen: address, Peers: slices.Clone(peers), Dir: t.TempDir(), Metrics: metrics[i],
				Logger: slog.New(slog.DiscardHandler), Raft: replica.Timing{Heartbeat: 250 * time.Millisecond}})
			must(t, err)
			t.Cleanup(func() { must(t, m.Close()) })
			servers = append(servers, m)
		}
		c := &watchedCell{upkeepCell: &upkeepCell{t: t, address: strings.Join(peers, ",")}, test: t, metrics: metrics[0]}
		c.comesToSay("status", 0)
		c.comesToSay("health --ready "+peers[0], 0)
		must(t, servers[1].Close())
		must(t, servers[2].Close())
		c.exports("strake_cell_leader", "", 0)
		c.says("status -o json", 2, `"kind":"unavailable"`, "no quorum", peers[0])
	})
}

func TestStatusDoesNotAdviseRecoveryOfACellThatNeverFormed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		founder, outsider := freeAddress(t), freeAddress(t)
		peers := []string{founder, freeAddress(t), freeAddress(t)}
		for address, want := range map[string]string{founder: "the same peers", outsider: outsider + " is not among its own peers"} {
			m, err := meta.Start(t.Context(), meta.Config{Policy: policy(), Listen: address, Peers: peers, Dir: t.TempDir()})
			must(t, err)
			t.Cleanup(func() { must(t, m.Close()) })
			_, bad, code := run("status", "--cell", address)
			if code != 2 || !strings.Contains(bad, want) || strings.Contains(bad, "meta recover") {
				t.Errorf("exit %d, want 2 and %q: %s", code, want, bad)
			}
		}
	})
}
