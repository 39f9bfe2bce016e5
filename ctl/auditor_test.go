package ctl

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/client/filesys"
)

// These tests ask the audit log and the list of access what an auditor would.

// matches checks that a command succeeds, and that a line of its output matches a regular expression.
func (c *secureCell) matches(who, line, pattern string) {
	c.t.Helper()
	if out := c.ok(who, line); !regexp.MustCompile(pattern).MatchString(out) {
		c.t.Errorf("%s: %s does not show %q: %s", who, line, pattern, out)
	}
}

func TestRoutineCallsPushNoDestructiveActOutOfTheAuditLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := startSecureCell(t, "90d"), t.Context()
		c.user("alice", "vision", "alice")
		c.ok("alice", "volume create precious --size 1MiB")
		c.ok("alice", "volume rm precious --yes --now")
		c.refused("alice", "tenant create other", "permission-denied", "")
		alice := c.dial("alice")
		_, err := alice.CreateVolume(ctx, "busy", client.VolumeOptions{Size: 1 << 20})
		must(t, err)
		for i := range 1010 {
			_, err := alice.CreateSnapshots(ctx, fmt.Sprint("busy@s", i))
			must(t, errors.Join(err, alice.RemoveSnapshot(ctx, fmt.Sprint("busy@s", i))))
		}
		c.matches("alice", "audit --volume precious", `client/alice .*RemoveVolume`)
		c.matches("alice", "audit --failed", `client/alice .*CreateTenant`)
	})
}

func TestACheckpointIsAuditedUnderItsRunWhateverItsRanks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := startSecureCell(t, "90d"), t.Context()
		c.user("alice", "vision", "alice")
		alice := c.dial("alice")
		entriesOf := func(run string, ranks int) int {
			save, err := checkpoint.Begin(ctx, alice, run, 1)
			must(t, err)
			sizes := make([]int64, ranks)
			for rank := range sizes {
				v, err := checkpoint.OpenRank(ctx, alice, save.ID(), rank, 4096)
				must(t, err)
				_, err = v.WriteAt(make([]byte, 4096), 0)
				must(t, errors.Join(err, v.Close()))
				sizes[rank] = 4096
			}
			_, err = save.Commit(ctx, sizes, nil)
			must(t, err)
			c.ok("alice", "checkpoint rm "+run+" --step 1 --yes")
			c.matches("0", "audit --volume vision/"+run, `client/alice .*Remove`)
			return strings.Count(c.ok("alice", "audit --most 1000"), "ckpt."+run+".")
		}
		if few, many := entriesOf("small", 8), entriesOf("large", 24); few != many {
			t.Errorf("8 ranks made %d entries, and 24 made %d", few, many)
		}
	})
}

func TestTheAuditLogNamesWhoChangedAFileSystem(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := startSecureCell(t, "90d"), t.Context()
		for _, name := range []string{"alice", "bob", "carol", "dave"} {
			c.user(name, "vision", name)
		}
		c.ok("alice", "fs create home --size 1GiB")
		as := func(who string, use func(*filesys.FS) error) {
			fs, err := filesys.Open(ctx, c.dial(who), "home", filesys.Options{})
			must(t, err)
			must(t, errors.Join(use(fs), fs.Close(ctx)))
		}
		as("bob", func(fs *filesys.FS) error {
			file, err := fs.OpenFile(ctx, "thesis", os.O_CREATE|os.O_WRONLY, 0o666)
			must(t, err)
			_, err = file.WriteAt(ctx, make([]byte, 1<<20), 0)
			return errors.Join(err, file.Close(ctx))
		})
		as("dave", func(fs *filesys.FS) error {
			file, err := fs.OpenFile(ctx, "thesis", os.O_RDONLY, 0)
			must(t, err)
			return file.Close(ctx)
		})
		as("carol", func(fs *filesys.FS) error { return fs.Remove(ctx, "thesis") })
		time.Sleep(2 * time.Second)
		for who, line := range map[string]string{"alice": "audit --volume home", "0": "audit --volume vision/home"} {
			c.says(who, line, "client/bob")
			c.says(who, line, "client/carol")
			c.hides(who, line, "client/dave")
		}
	})
}

func TestFiltersFindLoginsAndRefusedCalls(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.user("alice", "vision", "alice")
		c.ok("alice", "volume create train --size 1MiB")
		c.ok("auditor", "login --token "+c.ok("0", "ca token --role admin --name auditor --read-only --until 3mo"))
		c.refused("auditor", "volume rm vision/train --yes", "permission-denied", "")
		c.ok("0", "ca revoke client/alice --yes")
		c.refused("alice", "volume ls", "unauthenticated", "revoked")
		time.Sleep(2 * time.Second)

		c.matches("0", "audit --volume vision/train --failed", `admin/auditor .*RemoveVolume`)
		c.matches("0", "audit --user alice", `Join`)
		c.matches("0", "audit --user alice --failed", `anonymous .* unauthenticated`)
		c.matches("0", "audit --tenant Vision", `Join`)
		c.matches("0", "audit --tenant vision --volume train", `CreateVolume`)
		c.matches("0", "access ls", `auditor .* 2000-04-01`)
		c.says("0", "audit --volume train", "write vision/train")
		c.says("0", "audit --tenant vison", "there is no tenant vison")
		c.says("0", "ca token --role admin --name brief --until 6m", "write 6mo for months")
	})
}

func TestATenantsLogHasTheRefusalsOfItsUsers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.user("bob", "vision", "bob")
		c.user("sam", "speech", "sam")
		c.ok("bob", "volume create vm --size 1MiB")
		token := c.ok("0", "ca token --role client --tenant vision --name carol")
		c.ok("carol", "login --token "+token)
		c.refused("again", "login --token "+token, "permission-denied", "already used")
		c.ok("0", "ca revoke client/bob --yes")
		c.refused("bob", "volume ls", "unauthenticated", "revoked")
		c.refused("sam", "volume rm vision/vm --yes", "not-found", "no access")
		c.refused("sam", "volume rm own --yes", "not-found", "")
		time.Sleep(2 * time.Second)

		for who, line := range map[string]string{"0": "audit --tenant vision --failed", "carol": "audit --failed"} {
			c.matches(who, line, `Join +permission-denied .*name=carol`)
			c.matches(who, line, `unauthenticated +certificate=client/bob`)
			c.hides(who, line, "sam")
		}
		c.matches("0", "audit --volume vision/vm --failed", `client/sam .*not-found`)
		c.hides("sam", "audit --failed", "bob")
		c.hides("sam", "audit --failed", "=own")

		c.ok("dave", "login --token "+c.ok("0", "ca token --role client --tenant vision --name dave --until 120s"))
		time.Sleep(3 * time.Minute) // in fake time
		c.refused("dave", "volume ls", "unauthenticated", "")
		time.Sleep(2 * time.Second)
		c.matches("carol", "audit --failed", `certificate=client/dave`)
	})
}

func TestRevokingAnAdministratorListsTheCertificatesFromTheirTokens(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.login("alice")
		c.ok("eve", "login --token "+c.ok("2", "ca token --role admin --name eve"))
		time.Sleep(time.Minute)
		c.matches("0", "access ls", `eve .* admin/2 `)
		c.matches("0", "ca revoke admin/2 --yes", `still work(?s:.*)admin/eve`)
		c.matches("0", "access ls", `still work(?s:.*)admin/eve`)
		c.ok("0", "ca revoke admin/eve --yes")
		c.hides("0", "access ls", "still work")
	})
}
