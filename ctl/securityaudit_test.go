package ctl

import (
	"strings"
	"testing"
	"time"

	"strake/internal/identity"
)

// says checks that a command prints some words, whatever its exit code.
func (c *secureCell) says(who, line, words string) {
	c.t.Helper()
	if out, bad, _ := c.run(who, line); !strings.Contains(out+bad, words) {
		c.t.Errorf("%s: %s: got %s%s, want %q", who, line, out, bad, words)
	}
}

func TestAMisplacedJoinTokenIsNotRepeated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		token := strings.TrimSpace(c.ok("0", "ca token --role chunk"))
		var all string
		for _, line := range []string{"ca revoke ", "ca revoke --yes ", "tenant show ", "tenant show -o json ", "ca token --role admin --name ", "ca "} {
			out, bad, _ := c.run("0", line+token)
			all += out + bad
		}
		all += c.ok("0", "audit -o json")
		if c.stop(); strings.Contains(strings.ToLower(all+c.log.String()), strings.ToLower(token[12:36])) {
			t.Errorf("the token was printed or logged: %s", all)
		}
	})
}

func TestJoinsAndRenewalsAreAudited(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		token := c.ok("0", "ca token --role client --tenant default --name alice --valid 1m")
		c.ok("alice", "login --token "+token)
		alice := "roles=client name=alice key_ids=" + identity.KeyID(c.credentials("alice", identity.Client).Leaf())
		time.Sleep(30 * time.Second) // her next command renews
		c.ok("alice", "volume ls")
		const thefts = 110
		for range thefts {
			c.refused("thief", "login --token "+token, "permission-denied", "already used")
		}
		time.Sleep(time.Second)
		c.says("0", "audit --most 1000", alice+" token_by=admin/0 tenants=default")
		c.says("0", "audit --tenant default --most 1000", alice+" tenants=default")
		if n := strings.Count(c.ok("0", "audit --failed --most 1000"), "roles=client name=alice"); n == 0 || n >= thefts {
			t.Errorf("%d of %d refusals were recorded", n, thefts)
		}
		if c.stop(); !strings.Contains(c.log.String(), "roles=[client]") {
			t.Error("the server's log does not name the token's roles")
		}
	})
}

func TestCACommandsWarnOfMistakes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.says("0", "ca token --role node --tenant default,visoin", "there is no tenant visoin")
		c.says("0", "ca rotate --finish --yes", "no rotation is in progress")
		c.says("0", "ca revoke client/alcie --yes", "check the spelling")
		c.says("0", "ca revoke chunk/2 --yes", "shards")
	})
}

func TestANodeChoosesAmongItsTenants(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.ok("0", "tenant create vision")
		c.ok("0", "tenant create speech")
		c.ok("0", "volume create speech/mine --size 1MiB")
		c.ok("gpu", "server join --name gpu --token "+c.ok("0", "ca token --role node --tenant vision,speech"))
		c.refused("gpu", "volume ls --tenant other", "permission-denied", "may not act for tenant other")
		t.Setenv("STRAKE_TENANT", "speech")
		c.says("gpu", "volume ls", "mine")
		t.Setenv("STRAKE_TENANT", "robotics")
		c.refused("gpu", "volume ls", "permission-denied", "may not act for tenant robotics")
	})
}
