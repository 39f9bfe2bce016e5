package ctl

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/internal/vfs/memfs"
	"strake/meta"
)

// user logs a tenant's user in, with its credentials under who.
func (c *secureCell) user(who, tenant, name string) {
	c.t.Helper()
	if _, _, code := c.run("0", "tenant show "+tenant); code != 0 {
		c.ok("0", "tenant create "+tenant)
	}
	c.ok(who, "login --token "+c.ok("0", "ca token --role client --tenant "+tenant+" --name "+name))
}

// hides checks that a command succeeds and prints none of some words.
func (c *secureCell) hides(who, line string, words ...string) {
	c.t.Helper()
	out := c.ok(who, line)
	for _, word := range words {
		if strings.Contains(out, word) {
			c.t.Errorf("%s: %s shows %q: %s", who, line, word, out)
		}
	}
}

func (c *secureCell) file(path string) string {
	c.t.Helper()
	text, err := os.ReadFile(filepath.Join(c.dir, path))
	must(c.t, err)
	return string(text)
}

func (c *secureCell) dial(who string) *client.Cell {
	c.t.Helper()
	cell, err := client.Dial(c.t.Context(), client.Config{Addresses: secureAddresses, Network: testNet, CredentialsDir: filepath.Join(c.dir, who), WaitForServers: true})
	must(c.t, err)
	c.t.Cleanup(cell.Abandon)
	return cell
}

// someData returns the path of a file to import.
func (c *secureCell) someData() string { return filepath.Join(c.dir, "0/admin/ca.crt") }

func (c *secureCell) stopChunkd(i int) {
	must(c.t, c.chunkds[i].Close())
	c.chunkds[i] = nil
}

func TestARemovedServerLosesItsAccess(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.ok("2", "status")
		shared, err := identity.ReadFiles(filepath.Join(c.dir, "0/chunk"))
		must(t, err)
		c.stopChunkd(1)
		must(t, shared.Write(filepath.Join(c.dir, "1/chunk")))
		must(t, c.startChunkd(1))
		c.stopChunkd(1)
		c.stopChunkd(2)
		time.Sleep(15 * time.Second)

		c.ok("2/chunk", "volume ls")
		c.says("0", "server rm 3 --yes", "admin/2 stays valid")
		c.refused("2/chunk", "volume ls", "unauthenticated", "revoked")
		c.says("0", "server rm 2 --yes", "server 1 has used it too")
		c.stopChunkd(0)
		time.Sleep(15 * time.Second)
		c.says("0", "server rm 1 --yes --keep-certificate", "can still read")
		c.ok("0/chunk", "volume ls")

		status, err := c.dial("0").Status(t.Context())
		must(t, err)
		for _, m := range status.Members {
			if i := int(m.Address[len(m.Address)-1] - '0'); m.Leader {
				c.says("0", "meta rm "+m.Address, "it has the CA's key")
				c.says("0", "ca revoked", identity.KeyID(c.credentials(fmt.Sprint(i), identity.Meta).Leaf()))
				c.says("0", fmt.Sprint("meta rm --revoke=false 127.0.0.1:740", (i+1)%3), "can still read")
			}
		}
	})
}

func TestARotationWaitsForConnectedClients(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.login("alice")
		c.login("timer")
		c.login("absent")
		alice := c.dial("alice")
		c.ok("0", "ca rotate")
		time.Sleep(5 * time.Second) // the servers renew
		if c.ok("timer", "ca renew"); len(c.credentials("timer", identity.Client).CAs()) != 2 {
			t.Error("a renewal did not bring the new CA along")
		}
		c.refused("0", "ca rotate --finish --yes", "busy", "client/alice")
		time.Sleep(35 * time.Second)
		c.ok("0", "ca rotate --finish --yes")
		if _, err := alice.Volumes(t.Context(), "", false); err != nil {
			t.Error(err)
		}
		c.says("absent", "volume ls", "missed a rotation")
		c.refused("2", "ca renew "+filepath.Join(c.dir, "absent"), "invalid-argument", "missed the rotation")
		c.ok("2", "ca renew") // its administrator's certificate lay unused
		c.ok("2", "volume ls")

		c.ok("0", "ca rotate")
		time.Sleep(5 * time.Second)
		c.refused("0", "ca rotate --finish --yes", "busy", "client/alice")
		c.ok("0", "ca rotate --finish --force --yes")
	})
}

func TestARunningClientIsToldThatItIsRevoked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.login("alice")
		c.ok("alice", "volume import v --create "+c.someData())
		alice := c.dial("alice")
		reader, err := alice.Open(t.Context(), "v", client.OpenOptions{})
		must(t, err)
		writer, err := alice.Open(t.Context(), "v", client.OpenOptions{Write: true})
		must(t, err)
		c.ok("0", "ca revoke client/alice --yes")
		time.Sleep(3 * time.Second)
		must(t, c.metas[2].Close()) // the answer of the others must be enough
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		defer context.AfterFunc(ctx, alice.Abandon)()
		written := writeAndRead(ctx, writer, make([]byte, 4096), 0)
		_, read := reader.ReadAt(make([]byte, 4096), 0)
		for _, err := range []error{written, read} {
			if !strings.Contains(fmt.Sprint(err), "client/alice is revoked") || ctx.Err() != nil {
				t.Errorf("got %v, with the context at %v", err, ctx.Err())
			}
		}
		c.refused("alice", "volume ls", "unauthenticated", "revoked")
	})
}

func TestARevocationStaysWithinItsTenant(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.user("a", "vision", "robot")
		c.user("alice", "vision", "alice")
		c.user("bob", "speech", "bob")
		c.says("0", "ca token --role client --tenant speech --name robot", "also a user of vision")
		c.user("b", "speech", "robot")
		c.ok("0", "ca revoke client/alice --yes")
		c.ok("0", "ca revoke client/bob --yes")
		c.ok("b", "volume ls")
		c.says("b", "ca revoked", "client/bob")
		if strings.Contains(c.file("b/client/revoked"), "alice") || !c.credentials("b", identity.Client).IsRevoked("client/alice") {
			t.Errorf("another tenant must refuse alice without learning her name, and has %q", c.file("b/client/revoked"))
		}

		c.refused("0", "ca revoke client/robot --yes", "conflict", "speech, vision")
		c.ok("0", "ca revoke client/robot --tenant vision --yes")
		c.refused("a", "volume ls", "unauthenticated", "revoked")
		c.refused("0", "ca token --role client --tenant vision --name robot", "invalid-argument", "revoked")
		c.hides("b", "ca revoked", "alice", "vision")
	})
}

func TestATenantInheritsNothingFromAnEarlierOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.ok("0", "tenant create lab")
		c.user("old", "lab", "old")
		c.ok("gpu", "server join --name gpu --token "+c.ok("0", "ca token --role node --tenant lab,default"))
		unused := c.ok("0", "ca token --role client --tenant lab --name late")
		for _, line := range []string{"volume create set --size 1MiB", "tag create set@v1", "tag share set@v1 lab"} {
			c.ok("0", line)
		}
		c.ok("old", "volume create plans --size 1MiB")
		c.ok("old", "volume rm plans --now --yes")
		c.ok("0", "tenant rm lab --yes")
		time.Sleep(time.Second) // the followers apply it
		c.refused("old", "ca renew", "permission-denied", "was removed")
		c.hides("0", "tag shares", "lab")

		c.ok("0", "tenant create lab")
		c.ok("gpu", "ca renew") // for its other tenant
		c.ok("gpu", "ca revoked")
		c.ok("0", "ca renew "+filepath.Join(c.dir, "old"))
		c.refused("old", "volume ls", "permission-denied", "earlier tenant")
		c.refused("gpu", "volume ls", "permission-denied", "earlier tenant")
		c.refused("late", "login --token "+unused, "permission-denied", "the token is")
		c.user("new", "lab", "new")
		c.hides("new", "audit", "plans", "client/old")
		c.hides("new", "events", "plans")
		c.says("0", "audit --tenant lab", "plans")
	})
}

func TestATenantsAuditLogSaysWhoDestroyedItsData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.user("alice", "vision", "alice")
		c.user("bob", "vision", "bob")
		c.ok("0", "tenant create speech")
		c.ok("gpu", "server join --name gpu --token "+c.ok("0", "ca token --role node --tenant vision,speech --valid 1m"))
		c.ok("alice", "volume import v --create "+c.someData())
		c.ok("bob", "volume import v --yes "+c.someData())
		c.ok("0", "volume import vision/v --yes "+c.someData())
		c.ok("0", "tag create vision/v@t")
		c.ok("0", "volume clone vision/v@t speech/copy")
		c.ok("alice", "volume create w --size 1MiB")
		c.ok("0", "volume rm vision/w --now --yes")
		time.Sleep(30 * time.Second) // the node's next command renews
		c.run("gpu", "volume create speech/mine --size 1MiB")
		time.Sleep(time.Second)

		entries, err := c.dial("alice").Audit(t.Context(), client.AuditQuery{})
		must(t, err)
		var seen string
		for _, e := range entries {
			seen += fmt.Sprintln(e.Caller, e.Call, e.Arguments, e.Error)
		}
		for _, want := range []string{"client/bob AcquireLease", "admin/0 AcquireLease", "admin/0 CloneVolume", "admin/0 RemoveVolume"} {
			if !strings.Contains(seen, want) || strings.Contains(seen, "speech") {
				t.Errorf("want %q and no other tenant in:\n%s", want, seen)
			}
		}
		c.says("0", "audit --tenant vision", "RemoveVolume")
		if n := strings.Count(c.ok("0", "audit"), "RemoveVolume"); n != 1 {
			t.Errorf("the whole log has the removal %d times", n)
		}
	})
}

func TestAMisspelledTenantGetsNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		for _, line := range []string{"tenant create speech", "tenant create team-a", "volume create set --size 1MiB", "tag create set@v1"} {
			c.ok("0", line)
		}
		c.refused("0", "ca token --role client --name a --tenant spech", "not-found", "no tenant spech")
		c.refused("0", "tag share set@v1 speach", "not-found", "no tenant speach")
		for _, line := range []string{"ca token --role node --tenant speech,team-b", "tag share set@v1 team-b", "volume create team-b/v --size 1MiB",
			"volume create v --size 1MiB --tenant team-b", "fs create team-b/f --size 16MiB", "volume clone set@v1 team-b/v",
			"dataset import team-b/d@v1 " + c.someData(), "policy set team-b/ --every 1h --keep 2"} {
			c.refused("0", line, "not-found", "no tenant team-b")
		}
		c.ok("0", "ca issue --role client --name offline --tenant team-b --out "+filepath.Join(c.dir, "offline"))
		c.refused("offline", "volume create v --size 1MiB", "not-found", "no tenant team-b")

		// A tenant does not learn that its recipient is unknown, and a later tenant of that name does not get the tag.
		c.user("alice", "team-a", "alice")
		for _, line := range []string{"volume create own --size 1MiB", "tag create own@v1", "tag share own@v1 team-b speech"} {
			c.ok("alice", line)
		}
		c.ok("0", "tenant create team-b")
		c.refused("offline", "volume export team-a/own@v1 -", "not-found", "")
		c.ok("0", "volume export team-a/own@v1 - --tenant speech")
	})
}

func TestNoCommandReplacesAKeyByAccident(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.user("me", "vision", "me")
		if out, _, _ := run("config", "show", "--credentials", filepath.Join(c.dir, "me")); !strings.Contains(out, secureAddresses) {
			t.Errorf("the login forgot the cell: %s", out)
		}
		must(t, identity.Files{Revoked: []byte("admin/thief\n")}.Write(filepath.Join(c.dir, "me/client")))
		if c.user("me", "vision", "me"); c.file("me/client/revoked") == "" {
			t.Error("a second login dropped the revocations")
		}
		for _, dir := range []string{"pending/client", "pending/meta"} { // keys that wait for an outside CA
			must(t, identity.Files{Key: []byte(c.file("me/client/tls.key"))}.Write(filepath.Join(c.dir, dir)))
		}
		c.ok("0", "tenant create speech")
		token := c.ok("0", "ca token --role client --tenant speech --name me")
		c.refused("pending", "ca init", "already-exists", "tls.key")
		c.refused("0", "ca issue --role admin --name x --out "+filepath.Join(c.dir, "pending/client"), "already-exists", "tls.key")
		c.refused("me", "login --token "+token, "already-exists", "client/me (vision) would be lost")
		c.refused("pending", "login --token "+token, "already-exists", "would be lost")
		c.says("me", "login --yes --token "+token, "speech")
		c.says("1", "login --token "+c.ok("0", "ca token --role client --tenant speech --name me"), "commands prefer")

		c.ok("storage", "server join --name storage --token "+c.ok("0", "ca token --role chunk"))
		c.refused("storage", "status", "not-found", "have the role chunk")
	})
}

// restore stops the cell, and starts one metadata server from a backup.
func (c *secureCell) restore(backup string) {
	c.stop()
	must(c.t, os.RemoveAll(filepath.Join(c.dir, "0/meta", identity.RevokedFile))) // lost with the machine
	c.disks[0][0] = memfs.New(memfs.Options{})
	_, err := meta.Restore(c.t.Context(), meta.Config{Advertise: "127.0.0.1:7400", FS: c.disks[0][0], Logger: slog.New(slog.DiscardHandler),
		Policy: network.Policy{Network: testNet, Credentials: c.credentials("0", identity.Meta)}}, meta.Restoration{File: backup, Yes: true})
	must(c.t, err)
	c.startMeta(0, false)
}

func TestARestoreOfTheMetadataRevivesNoAccess(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		for _, tenant := range []string{"owner", "partner", "former", "gone"} {
			c.ok("0", "tenant create "+tenant)
			c.user(tenant, tenant, tenant)
		}
		c.ok("owner", "volume import data --create "+c.someData())
		c.ok("owner", "tag create data@v1")
		c.ok("owner", "tag share data@v1 partner former")
		used, canceled := c.ok("0", "ca token --role admin --name used"), c.ok("0", "ca token --role admin --name canceled")
		backup := filepath.Join(c.dir, "backup")
		c.ok("0", "meta backup "+backup)

		c.ok("used", "login --token "+used)
		c.ok("0", "ca revoke "+canceled)
		c.ok("owner", "tag unshare data@v1 former")
		c.ok("0", "tenant rm gone --yes")
		time.Sleep(5 * time.Second)
		c.restore(backup)
		c.startChunkds()

		c.refused("thief", "login --token "+used, "permission-denied", "the token is unknown")
		c.refused("thief", "login --token "+canceled, "permission-denied", "the token is unknown")
		c.ok("partner", "volume export owner/data@v1 -")
		if _, _, code := c.run("former", "volume export owner/data@v1 -"); code == 0 {
			t.Error("a share that had ended is back")
		}
		if _, _, code := c.run("gone", "volume create v --size 1MiB"); code == 0 {
			t.Error("the user of a tenant that had been removed is back")
		}
		c.hides("0", "ca revoked", "tenant-removed", "share-ended")
		c.user("new", "gone", "new")
		c.ok("new", "volume create v --size 1MiB")
	})
}

func TestARestoredCellAdmitsNoUserBeforeItKnowsTheRevocations(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.user("alice", "vision", "alice")
		c.user("bob", "vision", "bob")
		c.ok("alice", "volume create v --size 1MiB")
		backup := filepath.Join(c.dir, "backup")
		c.ok("0", "meta backup "+backup)
		if info, err := os.Stat(backup); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the backup is not private: %v, %v", info.Mode(), err)
		}
		c.ok("0", "ca revoke client/alice --yes")
		time.Sleep(5 * time.Second)
		c.restore(backup)

		c.ok("0", "volume show vision/v")
		c.says("alice", "volume rm v --now --yes", "admits no users until a chunk server")
		c.startChunkds()
		c.refused("alice", "volume rm v --now --yes", "unauthenticated", "is revoked")
		c.ok("bob", "volume show v")
	})
}

func TestRevocationsOutlastARestoreOfTheMetadata(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		backup := filepath.Join(c.dir, "backup")
		c.ok("0", "meta backup "+backup)
		c.ok("0", "ca revoke admin/2 --yes")
		time.Sleep(5 * time.Second)
		c.restore(backup)
		c.hides("0", "ca revoked", "admin/2")

		c.startChunkds()
		c.says("0", "ca revoked", "admin/2")
		c.refused("2", "volume ls", "unauthenticated", "is revoked")

		c.stopChunkd(1)
		must(t, os.WriteFile(filepath.Join(c.dir, "1/chunk", identity.RevokedFile), []byte("admin/1\n"), 0o600))
		must(t, c.startChunkd(1))
		time.Sleep(5 * time.Second)
		c.hides("0", "ca revoked", "admin/1")
	})
}
