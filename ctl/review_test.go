package ctl

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/errs"
)

// runbook returns the commands in the first shell block under a heading of the manual.
func runbook(t *testing.T, page, heading string, replace ...string) []string {
	t.Helper()
	text, err := os.ReadFile("../docs/" + page)
	must(t, err)
	block := regexp.MustCompile("(?s)# " + heading + "\n.*?```sh\n.*?```").Find(text)
	lines := commandsInManual(strings.NewReplacer(replace...).Replace(string(block[max(strings.Index(string(block), "```"), 0):])))
	if len(lines) == 0 {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return lines
}

// access returns the entry of `access ls --all` with a name.
func (c *secureCell) access(name string) client.Access {
	c.t.Helper()
	var list struct{ Access []client.Access }
	must(c.t, json.Unmarshal([]byte(c.ok("0", "access ls --all -o json")), &list))
	i := slices.IndexFunc(list.Access, func(a client.Access) bool { return a.Name == name })
	if i < 0 {
		c.t.Fatalf("%s is not in %+v", name, list)
	}
	return list.Access[i]
}

func TestAccessIsListedAndTakenAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.user("alice", "vision", "alice")
		c.user("namesake", "speech", "alice")
		c.user("bob", "robotics", "bob")
		time.Sleep(time.Minute)
		c.ok("bob", "volume ls")
		if a := c.access("client/bob"); a.State != "valid" || time.Since(a.LastUsed) > 2*time.Second || a.Tenants[0] != "robotics" || time.Until(a.Expires) < 24*time.Hour {
			t.Errorf("bob: %+v", a)
		}
		c.refused("bob", "access ls", "permission-denied", "")
		c.hides("0", "access ls --tenant speech", "bob", "vision")
		for _, line := range append(runbook(t, "guides/security.md", "Review who has access"), runbook(t, "guides/security.md", "Limit someone's access")...) {
			c.ok("0", line)
		}
		c.refused("alice", "volume ls", "unauthenticated", "revoked")
		c.ok("namesake", "volume ls")
		c.hides("0", "access ls", "vision")

		for _, name := range []string{"by-id", "by-text"} {
			token := strings.TrimSpace(c.ok("0", "ca token --role client --tenant speech --name "+name))
			c.ok("0", "access rm "+map[string]string{"by-id": c.access("client/" + name).ID, "by-text": token}[name])
			if _, bad, code := c.run(name, "login --token "+token); code != 1 {
				t.Errorf("a canceled token: exit %d: %s", code, bad)
			}
			c.refused("0", "access rm "+token, "not-found", "no certificate or unused token")
		}

		c.ok("0", "ca token --role client --tenant speech --name never")
		if c.ok("0", "access rm client/never --tenant speech --yes"); c.access("client/never").State != "revoked" {
			t.Errorf("the token of a revoked name: %+v", c.access("client/never"))
		}

		c.ok("0", "ca rotate")
		time.Sleep(time.Minute)
		if bob, server := c.access("client/bob"), c.access("chunk/1"); bob.State != "not-renewed" || server.State != "valid" {
			t.Errorf("during a rotation: %+v, %+v", bob, server)
		}
		c.ok("bob", "volume ls")
		time.Sleep(time.Minute) // until the leader has stored it
		must(t, c.metas[0].Close())
		c.startMeta(0, false)
		if a := c.access("client/bob"); a.State != "valid" {
			t.Errorf("after its renewal and a restart: %+v", a)
		}
		c.ok("0", "access rm --yes "+c.access("client/bob").ID[:12])
		c.refused("bob", "volume ls", "unauthenticated", "revoked")
	})
}

func TestReadOnlyAccessChangesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.ok("0", "volume import --create --k 2 --m 1 v "+c.someData())
		c.ok("0", "tag create v@t")
		c.ok("auditor", "login --token "+c.ok("0", "ca token --role admin --name auditor --read-only"))
		c.ok("reader", "login --token "+c.ok("0", "ca token --role client --tenant default --name reader --read-only"))
		for _, who := range []string{"auditor", "reader"} {
			c.ok(who, "ca renew")
			for _, line := range []string{"volume ls", "status", "events", "audit", "snapshot ls v", "volume export v@t - ", "volume export v - "} {
				c.ok(who, line)
			}
			for _, line := range []string{"volume create w --size 1MiB --k 2 --m 1", "volume rm v --yes", "snapshot create v@s", "volume rename v w",
				"volume set v --k 1 --m 1", "volume resize v --size 1GiB", "tag rm v@t --yes", "volume import v --yes " + c.someData()} {
				c.refused(who, line, "permission-denied", "read-only")
			}
			if _, err := c.dial(who).Open(t.Context(), "v", client.OpenOptions{Write: true, Force: true}); errs.KindOf(err) != errs.PermissionDenied {
				t.Errorf("%s opens for writing: %v", who, err)
			}
		}
		for _, line := range []string{"access ls", "server ls", "scrub status", "rebalance status", "tenant ls", "policy ls"} {
			c.ok("auditor", line)
		}
		for _, line := range []string{"ca token --role admin", "ca rotate", "rebalance start", "scrub start", "scrub stop", "server maintenance 1 --for 1h",
			"server drain 1", "tenant create x", "access rm client/reader --yes"} {
			c.refused("auditor", line, "permission-denied", "read-only")
		}
	})
}

func TestAccessEndsOnItsDateWhateverIsRenewed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.ok("guest", "login --token "+c.ok("0", "ca token --role admin --name guest --until 3m"))
		c.ok("friend", "login --token "+c.ok("guest", "ca token --role admin --name friend --until 30d"))
		open := c.dial("guest")
		time.Sleep(2 * time.Minute)
		c.ok("guest", "ca renew")
		c.ok("friend", "volume ls")
		time.Sleep(2 * time.Minute)
		if _, err := open.Servers(t.Context()); errs.KindOf(err) != errs.Unauthenticated {
			t.Errorf("a program that was connected: %v", err)
		}
		for _, who := range []string{"guest", "friend"} {
			c.refused(who, "volume ls", "unauthenticated", "gave access until")
			c.refused(who, "ca renew", "unauthenticated", "gave access until")
			if a := c.access("admin/" + who); a.State != "ended" {
				t.Errorf("%+v", a)
			}
		}
	})
}

func TestAUserSwitchesBetweenLogins(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("STRAKE_CREDENTIALS", "")
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		user := func(want int, line, words string) {
			t.Helper()
			if out, bad, code := run(strings.Fields(line)...); code != want || !strings.Contains(out+bad, words) {
				t.Fatalf("%s: exit %d: %s%s; want %d with %q", line, code, out, bad, want, words)
			}
		}
		for _, tenant := range []string{"vision", "speech"} {
			c.ok("0", "tenant create "+tenant)
			user(0, "login --as "+tenant+" --token "+c.ok("0", "ca token --role client --name alice --tenant "+tenant), "")
			user(0, "volume create of-"+tenant+" --size 1MiB --k 2 --m 1", "")
		}
		user(0, "login ls", "speech (current)")
		user(0, "login use vision", "")
		user(0, "volume ls", "of-vision")
		user(1, "volume show of-speech", "")
		user(1, "login use robotics", "no login robotics")
		user(1, "login rm vision", "--yes")
		user(0, "login rm vision --yes", "")
		user(0, "login use speech", "")
		user(0, "volume ls", "of-speech")
	})
}

func TestAuditAndEventsAreFiltered(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.user("alice", "vision", "alice")
		c.user("bob", "vision", "bob")
		c.ok("alice", "volume create apple --size 1MiB --k 2 --m 1")
		time.Sleep(2 * time.Minute)
		c.ok("bob", "volume create banana --size 1MiB --k 2 --m 1")
		time.Sleep(time.Second)
		for _, command := range []string{"audit", "events"} {
			for filter, want := range map[string][2]string{
				"--user alice": {"apple", "banana"}, "--user client/bob": {"banana", "apple"}, "--volume vision/apple": {"apple", "banana"},
				"--since 1m": {"banana", "apple"}, "--until 1m": {"apple", "banana"},
			} {
				c.says("0", command+" "+filter, want[0])
				c.hides("0", command+" "+filter, want[1])
			}
			c.hides("bob", command+" --volume apple", "banana")
			if _, bad, code := c.run("0", command+" --since yesterday"); code != 2 || !strings.Contains(bad, "2027-01-31") {
				t.Errorf("a time that is not understood: exit %d: %s", code, bad)
			}
		}
	})
}
