package ctl

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/skiptest"
)

// prints runs a command, and checks its exit code and that it prints some words.
func (c *upkeepCell) prints(code int, line string, words ...string) string {
	c.t.Helper()
	out, bad, got := run(append(strings.Fields(line), "--cell", c.address)...)
	for _, word := range append(words, "") {
		if got != code || !strings.Contains(out+bad, word) {
			c.t.Fatalf("%s: exit %d: %s%s\nwant exit %d with %q", line, got, out, bad, code, word)
		}
	}
	return out
}

func (c *upkeepCell) dial() *client.Cell {
	cell, err := client.Dial(c.t.Context(), client.Config{Network: testNet, Addresses: c.address})
	must(c.t, err)
	c.t.Cleanup(cell.Abandon)
	return cell
}

// overwrite writes random bytes into a volume and into its expected content.
func overwrite(t *testing.T, v *client.Volume, content []byte, off, n int) {
	t.Helper()
	rand.Read(content[off : off+n])
	_, err := v.WriteAt(content[off:off+n], int64(off))
	must(t, err)
	must(t, v.Flush(t.Context()))
}

func TestAGrownCellGetsItsSpaceBack(t *testing.T) {
	skiptest.Long(t, "it rewrites a volume, its tag and its clone")
	for _, writer := range []bool{false, true} {
		t.Run(fmt.Sprint("writer=", writer), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				const size = 16 << 20
				c := newUpkeepCell(t, 3)
				cell := c.dial()
				c.prints(0, "volume create train --size 16MiB --k 1 --m 2")
				v, err := cell.Open(t.Context(), "train", client.OpenOptions{Write: true})
				must(t, err)
				head := make([]byte, size)
				overwrite(t, v, head, 0, size)
				c.prints(0, "tag create train@v1")
				c.prints(0, "volume clone train@v1 copy")
				tagged := bytes.Clone(head)
				overwrite(t, v, head, 4096, size/4)
				if !writer {
					must(t, v.Close())
				}
				c.prints(1, "volume set train --k 4 --m 2", "servers")
				for range 3 {
					c.join()
				}
				time.Sleep(2 * time.Second)
				reader, err := cell.Open(t.Context(), "train", client.OpenOptions{})
				must(t, err)
				c.prints(0, runbook(t, "guides/volumes.md", "Change the geometry")[0], "4+2")
				got := make([]byte, size)
				if _, err := reader.ReadAt(got, 0); err != nil || !bytes.Equal(got, head) {
					t.Errorf("a reader from before the change got other data: %v", err)
				}
				if writer {
					overwrite(t, v, head, size/2, 1<<20)
					must(t, v.Close())
				}
				c.eventually("the space is back", func() string {
					info, err := cell.Volume(t.Context(), "train")
					if must(t, err); info.StoredBytes > 36<<20 { // 21 MiB took 63 MiB, and need 31.5
						return fmt.Sprintf("%+v", info)
					}
					return ""
				})
				c.down(0, 1)
				c.check("train", head)
				c.check("train@v1", tagged)
				c.check("copy", tagged)
			})
		})
	}
}

func TestARenameKeepsSnapshotsReadersAndThePolicy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 6)
		content, cell := c.filled("train", 1<<20), c.dial()
		c.filled("other", 4096)
		c.prints(0, "tag create train@v1")
		c.prints(0, "policy set train --every 1h --keep 2")
		c.prints(1, "volume rename train other", "in use")
		c.prints(1, "volume rename train lab/train", "stays in its tenant")
		c.prints(1, "volume rename missing new", "missing")
		w, err := cell.Open(t.Context(), "train", client.OpenOptions{Write: true})
		must(t, err)
		c.prints(1, "volume rename train new", "being written")
		must(t, w.Close())
		reader, err := cell.Open(t.Context(), "train@v1", client.OpenOptions{})
		must(t, err)

		c.prints(0, runbook(t, "guides/volumes.md", "Rename")[0])
		c.check("train-2026", content)
		c.check("train-2026@v1", content)
		c.prints(0, "policy ls", "train-2026")
		c.prints(1, "volume show train")
		c.filled("train", 8192)
		got := make([]byte, len(content))
		if _, err := reader.ReadAt(got, 0); err != nil || !bytes.Equal(got, content) {
			t.Errorf("an open reader got other data: %v", err)
		}
		c.prints(0, "fs create runs --size 1GiB")
		c.prints(0, "volume rename runs old-runs")
		c.prints(0, "fs check old-runs")
		c.prints(0, "fs set old-runs --size 2GiB")
		c.prints(0, "volume set old-runs --k 2 --m 2 --wait")
		c.prints(0, "fs check old-runs")
	})
}

func TestAWideVolumeDoesNotBlockADrain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 6)
		content := c.filled("wide", 4096)
		c.prints(0, "snapshot create wide@s")
		c.filled("removed", 4096)
		c.prints(0, "volume rm removed --yes")
		c.prints(1, "server drain h2", "--narrow")
		c.prints(0, "server drain h2 --narrow", "wide from 4+2 to 3+2")
		c.eventually("the server is drained", func() string {
			if len(c.files(2)) > 0 {
				return c.prints(0, "status -o json")
			}
			return ""
		})
		c.down(2, 3, 4)
		c.check("wide@s", content)
	})
}

func TestATenantKeepsToItsGeometries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.ok("0", "tenant create vision --geometries 1+2,1+1")
		c.user("alice", "vision", "alice")
		c.refused("alice", "volume create v --size 1MiB --k 2 --m 1", "permission-denied", "2+1")
		c.says("alice", "volume create v --size 1MiB", "1+2")
		c.refused("alice", "volume set v --k 2 --m 1", "permission-denied", "2+1")
		c.refused("alice", "fs create f --size 1GiB --k 2 --m 1", "permission-denied", "2+1")
		c.ok("alice", "volume set v --k 1 --m 1")
	})
}

func TestADriveIsDrained(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 6)
		content := c.filled("v", 4<<20)
		c.join()
		time.Sleep(2 * time.Second)
		c.prints(2, "device drain h1:/mnt/none", "no device has that name")
		for _, line := range runbook(t, "guides/replace.md", "Drain a drive", "host7:/mnt/nvme1", "h1:"+c.dirs[1]) {
			c.prints(0, line)
		}
		c.eventually("the drive is empty", func() string {
			if n := len(c.files(1)); n > 0 || c.devices("drained") != 1 {
				return fmt.Sprint(n, " files")
			}
			return ""
		})
		c.prints(0, "device undrain h1:"+c.dirs[1])
		c.check("v", content)
	})
}

func TestMaintenanceHoldsOffARebuild(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 6)
		content := c.filled("v", 4<<20)
		c.join()
		c.join()
		rebuilt := func(want bool, when string) {
			t.Helper()
			if r, _ := c.status(); (r.RebuiltShards > 0) != want {
				t.Fatalf("%s: %v", when, r)
			}
		}
		time.Sleep(2 * time.Second)
		c.prints(0, runbook(t, "guides/operations.md", "Planned maintenance", "host7", "h1", "2h", "1m")[0], "you can stop it now")
		c.prints(1, "server maintenance h2 --for 1m", "no redundancy", "--at-risk")
		c.prints(1, "server maintenance h2 --for 8d", "at most")
		c.down(1)
		time.Sleep(50 * time.Second)
		rebuilt(false, "during the maintenance")
		c.prints(0, "server ls", "maintenance")
		time.Sleep(30 * time.Second)
		rebuilt(true, "after its end")
		c.whole("after the maintenance", 1)
		must(t, c.up(1, slog.New(slog.DiscardHandler)))
		c.check("v", content)
	})
}

func TestOKToStopPassesOnlyWhatTheCellCanSpare(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 6)
		c.filled("v", 4<<20)
		c.prints(0, "server ok-to-stop h1", "can stop now")
		c.prints(0, "server ok-to-stop 1 1 --wait -o json", `"ok": true`)
		c.prints(1, "server ok-to-stop h1 h2", "no redundancy", "--at-risk")
		c.prints(0, "server ok-to-stop h1 h2 --at-risk", "2 chunk servers")
		c.prints(1, "server ok-to-stop z/r/ --at-risk", "6 chunk servers", "unreadable")
		c.prints(1, "server ok-to-stop 99 --wait", "not known")
		c.prints(2, "server ok-to-stop nowhere --wait", "nowhere", "strake server ls")
		c.prints(2, "server ok-to-stop nowhere -o json", "no chunk server is on a host") // rollout.sh looks for these words.
		c.prints(0, "server maintenance H2/ --for 0")
		c.prints(2, "server ok-to-stop")
		c.prints(0, "server maintenance h1 --for 10s")
		c.prints(1, "server ok-to-stop h2", "end the maintenance")
		c.prints(0, "server ok-to-stop h2 --wait", "can stop now")
		c.prints(0, "status", "any 2 servers; the metadata service can lose none of its servers")
		c.prints(0, "rebalance pause", "are paused")
		c.prints(0, "rebalance status", "the automatic moves are paused")
		c.prints(0, "rebalance resume -o json", `"paused": false`)
	})
}

func TestAFurtherFailureEndsTheWaitOfAMaintenance(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 6)
		content := c.filled("v", 4<<20)
		c.join()
		c.join()
		time.Sleep(2 * time.Second)
		c.prints(0, "server maintenance h1 --for 2h")
		c.down(1, 2)
		c.eventually("a shard is rebuilt", func() string {
			if r, _ := c.status(); r.RebuiltShards == 0 || r.Running > 0 {
				return r.String()
			}
			return ""
		})
		c.down(3)
		c.check("v", content)
	})
}

func TestAScrubIsStopped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startUpkeepCell(t, 6, "", nil)
		c.filled("v", 32<<20)
		c.prints(0, "class set background --limit 1MiB")
		time.Sleep(2 * time.Second)
		c.prints(0, "scrub start -o json", `"running": true`)
		time.Sleep(time.Second)
		c.prints(0, "scrub stop")
		time.Sleep(time.Minute)
		if out := c.prints(0, "scrub status -o json"); strings.Contains(out, `"running": true`) || strings.Contains(out, `"cycles": 1`) {
			t.Errorf("after a stop: %s", out)
		}
		c.prints(0, "class set background --limit 0")
		c.prints(0, "scrub start")
		time.Sleep(30 * time.Second)
		c.prints(0, "scrub status -o json", `"cycles": 1`)
	})
}
