package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"strake/chunkd"
	"strake/client"
	"strake/client/janitor"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/meta"
)

const secureAddresses = "127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402"

// secureCell has three machines, 0 to 2, each with a metadata server, a chunk server and an
// administrator. It is set up with the commands of the quick start.
type secureCell struct {
	t       *testing.T
	dir     string
	disks   [2][3]vfs.FS // of the metadata and the chunk servers
	metas   [3]*meta.Server
	chunkds [3]*chunkd.Server

	mu  sync.Mutex
	log bytes.Buffer
}

func (c *secureCell) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(p)
}

// startSecureCell starts a cell whose certificates have a lifetime.
func startSecureCell(t *testing.T, valid string) *secureCell {
	c := &secureCell{t: t, dir: t.TempDir()}
	for i := range 3 {
		c.disks[0][i], c.disks[1][i] = memfs.New(memfs.Options{}), memfs.New(memfs.Options{})
	}
	t.Cleanup(func() {
		if c.stop(); t.Failed() {
			t.Log(c.log.String())
		}
	})
	c.ok("0", "ca init --name 0 --valid "+valid)
	c.startMeta(0, false)
	for _, name := range []string{"1", "2"} {
		c.ok(name, "server join --name "+name+" --token "+c.ok("0", "ca token --role meta,chunk,admin --valid "+valid))
	}
	c.startMeta(1, false)
	c.startMeta(2, false)
	c.startChunkds()
	return c
}

func (c *secureCell) credentials(who string, role identity.Role) *identity.Credentials {
	c.t.Helper()
	own, err := identity.Find(filepath.Join(c.dir, who), role)
	must(c.t, err)
	return own
}

func (c *secureCell) startMeta(i int, renewExpired bool) {
	peers := strings.Split(secureAddresses, ",")
	var err error
	c.metas[i], err = meta.Start(c.t.Context(), meta.Config{Listen: peers[i], Peers: peers, FS: c.disks[0][i], ShardLength: 4 << 20, RenewExpired: renewExpired,
		Logger: slog.New(slog.NewTextHandler(c, nil)), Policy: network.Policy{Network: testNet, Credentials: c.credentials(fmt.Sprint(i), identity.Meta)}})
	must(c.t, err)
}

func (c *secureCell) startChunkd(i int) (err error) {
	own := c.credentials(fmt.Sprint(i), identity.Chunk)
	jobs := janitor.New(client.Config{Addresses: secureAddresses, Network: testNet, Credentials: &client.Credentials{Files: own}})
	c.chunkds[i], err = chunkd.Start(c.t.Context(), chunkd.Config{Cell: secureAddresses, Listen: fmt.Sprintf("127.0.0.1:741%d", i), Domain: fmt.Sprintf("z/r/%d", i),
		Devices: []string{"device"}, FS: func(string) (vfs.FS, error) { return c.disks[1][i], nil }, ReserveBytes: 4096,
		Recoverer: jobs, ServeNames: jobs.ServeNames,
		Logger: slog.New(slog.NewTextHandler(c, nil)), Policy: network.Policy{Network: testNet, Credentials: own}})
	return err
}

func (c *secureCell) startChunkds() {
	for i := range c.chunkds {
		must(c.t, c.startChunkd(i))
	}
	time.Sleep(2 * time.Second) // for their first heartbeats
}

func (c *secureCell) stop() {
	for i, s := range c.chunkds {
		if c.chunkds[i] = nil; s != nil {
			must(c.t, s.Close())
		}
	}
	for _, s := range c.metas {
		must(c.t, s.Close())
	}
}

// run runs a command with the credentials of a machine or user.
func (c *secureCell) run(who, line string) (stdout, stderr string, code int) {
	if who != identity.None {
		who = filepath.Join(c.dir, who)
	}
	args := append(strings.Fields(line), "--credentials", who)
	if args[0] != "login" && args[1] != "join" {
		args = append(args, "--cell", secureAddresses)
	}
	return run(args...)
}

func (c *secureCell) ok(who, line string) string {
	c.t.Helper()
	out, bad, code := c.run(who, line)
	if code != 0 {
		c.t.Fatalf("%s: %s: exit %d: %s%s", who, line, code, out, bad)
	}
	return out
}

func (c *secureCell) refused(who, line, kind, words string) {
	c.t.Helper()
	_, bad, code := c.run(who, line+" -o json")
	var got struct {
		Error struct{ Kind, Message string }
	}
	if json.Unmarshal([]byte(bad), &got) != nil || code != 1 || got.Error.Kind != kind || !strings.Contains(got.Error.Message, words) {
		c.t.Errorf("%s: %s: exit %d, %s; want %s with %q", who, line, code, bad, kind, words)
	}
}

func (c *secureCell) login(who string) {
	c.t.Helper()
	c.ok(who, "login --token "+c.ok("0", "ca token --role client --tenant default --name "+who))
}

// load writes, flushes and reads a volume until stop is called. No call may fail.
func (c *secureCell) load(who string) (stop func()) {
	ctx := c.t.Context()
	cell, err := client.Dial(ctx, client.Config{Addresses: secureAddresses, Network: testNet, CredentialsDir: filepath.Join(c.dir, who)})
	must(c.t, err)
	_, err = cell.CreateVolume(ctx, "load", client.VolumeOptions{Size: 1 << 20, K: 2, M: 1})
	must(c.t, err)
	v, err := cell.Open(ctx, "load", client.OpenOptions{Write: true})
	must(c.t, err)
	running, cancel := context.WithCancel(ctx)
	done := make(chan error)
	go func() {
		var err error
		for i := 0; running.Err() == nil && err == nil; i++ {
			err = writeAndRead(ctx, v, bytes.Repeat([]byte{byte(i)}, 4096), int64(i%256)*4096)
			time.Sleep(200 * time.Millisecond)
		}
		done <- err
	}()
	return sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			c.t.Errorf("the load: %v", err)
		}
		must(c.t, cell.Close())
	})
}

func writeAndRead(ctx context.Context, v *client.Volume, want []byte, off int64) error {
	got := make([]byte, len(want))
	_, err := v.WriteAt(want, off)
	if err == nil {
		err = v.Flush(ctx)
	}
	if err == nil {
		_, err = v.ReadAt(got, off)
	}
	if err == nil && !bytes.Equal(got, want) {
		err = fmt.Errorf("wrong bytes at %d", off)
	}
	return err
}

func TestJoinTokens(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		const forAlice = "ca token --role client --tenant default --name alice"
		token, late := strings.TrimSpace(c.ok("1", forAlice)), c.ok("1", forAlice+" --expires 5s")

		c.refused("alice", "login --token "+token[:len(token)-3], "invalid-argument", "incomplete")
		c.ok("other", "ca init")
		c.refused("other", "login --token "+c.ok("1", "ca token --role admin --name x"), "already-exists", "another CA")

		for i := range c.metas { // a token outlasts the leader that made it
			must(t, c.metas[i].Close())
			c.startMeta(i, false)
			time.Sleep(3 * time.Second)
		}
		saved := filepath.Join(c.dir, "token.txt")
		must(t, os.WriteFile(saved, []byte("\ufeff"+token[:60]+"\r\n"+token[60:]+"\r\n"), 0o600))
		c.ok("alice", "login --token-file "+saved)
		c.ok("alice", "volume ls")
		c.refused("thief", "login --token "+token, "permission-denied", "already used")
		c.refused("late", "login --token "+late, "permission-denied", "expired")

		c.refused("alice", "ca token --role admin --name alice", "permission-denied", "client/alice may not")
		c.refused("0", "ca token --role client --name bob", "invalid-argument", "exactly one tenant")
		c.refused(identity.None, "volume ls", "unauthenticated", "requires a certificate")
		c.refused("other", "volume ls", "unauthenticated", "not signed by a trusted CA")
		if _, err := os.Stat(filepath.Join(c.dir, "alice", "client", "ca.key")); err == nil {
			t.Error("a client got the CA's key")
		}
		c.stop()
		if log := c.log.String(); strings.Contains(log, token[12:36]) || strings.Contains(log, "PRIVATE") {
			t.Error("the log has a secret")
		}
	})
}

func TestRevocationEndsOpenConnections(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.login("alice")
		c.login("bob")
		defer c.load("bob")()
		alice := network.Policy{Network: testNet, Credentials: c.credentials("alice", identity.Client)}
		ended := make(chan string, 5)
		for _, addr := range append(strings.Split(secureAddresses, ","), "127.0.0.1:7410", "127.0.0.1:8410") {
			conn, err := alice.DialServer(t.Context(), addr, identity.Servers)
			must(t, err)
			defer conn.Close()
			go func() {
				for _, err := conn.Read(make([]byte, 99)); err == nil; {
					_, err = conn.Read(make([]byte, 99))
				}
				ended <- addr
			}()
		}
		time.Sleep(time.Second)
		if len(ended) > 0 {
			t.Fatalf("%s ended early", <-ended)
		}
		c.refused("0", "ca revoke client/alice", "invalid-argument", "lose access")
		c.ok("0", "ca revoke Client/Alice --yes")
		if time.Sleep(3 * time.Second); len(ended) != cap(ended) {
			t.Errorf("%d of %d connections ended", len(ended), cap(ended))
		}
		c.refused("alice", "volume ls", "unauthenticated", "revoked")
		c.refused("alice", "ca renew", "unauthenticated", "revoked")
		c.refused("0", "ca token --role client --tenant default --name alice", "invalid-argument", "revoked")
		c.refused("0", "ca revoke admin/0 --yes", "conflict", "your own")
		c.refused("0", "ca revoke meta/2 --yes", "conflict", "127.0.0.1:7402")
		c.refused("0", "ca revoke alice --yes", "invalid-argument", "ROLE/NAME")

		key := identity.KeyID(c.credentials("2", identity.Admin).Leaf())
		leftBehind := c.ok("2", "ca token --role admin --name spare")
		c.ok("0", "ca revoke --yes "+key)
		time.Sleep(3 * time.Second)
		c.refused("spare", "login --token "+leftBehind, "permission-denied", "the token is")
		c.refused("2", "status", "unauthenticated", "revoked")
		if !strings.Contains(c.ok("0", "ca revoked"), key) || !c.credentials("1", identity.Chunk).IsRevoked(key) {
			t.Error("the revocation is not listed, or a chunk server has not saved it")
		}
	})
}

func TestCertificatesAndCARotateUnderLoad(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "1m")
		c.login("absent")
		c.ok("boss", "login --token "+c.ok("0", "ca token --role admin --name boss"))
		defer c.load("1")()
		time.Sleep(70 * time.Second) // every first certificate has expired
		c.ok("1", "status")

		c.ok("boss", "ca rotate")
		c.ok("boss", "ca rotate")
		c.refused("boss", "ca rotate --finish --yes", "busy", "no certificate from the new CA")
		time.Sleep(31 * time.Second)
		c.ok("boss", "ca rotate --finish --yes")
		time.Sleep(35 * time.Second)
		c.ok("boss", "status")
		c.refused("absent", "volume ls", "unauthenticated", "not signed by a trusted CA")
		if n := len(c.credentials("2", identity.Chunk).CAs()); n != 1 {
			t.Errorf("a chunk server trusts %d CAs", n)
		}
	})
}

func TestAnExpiredCellIsRevived(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.login("alice")
		c.login("thief")
		c.ok("0", "ca revoke client/thief --yes")
		c.ok("alice", "volume create v --size 1MiB")
		time.Sleep(2 * time.Second)
		c.stop()
		time.Sleep(100 * 24 * time.Hour)

		c.startMeta(0, false)
		time.Sleep(time.Second)
		c.refused("alice", "ca renew", "unavailable", "expired") // the other two might say otherwise
		must(t, c.metas[0].Close())
		c.startMeta(0, true)
		c.ok("alice", "ca renew") // without a quorum
		c.ok("0", "ca renew")     // with the CA's key
		c.startMeta(1, true)
		c.startMeta(2, true)
		c.startChunkds()
		c.ok("0", "status")
		c.ok("alice", "volume show v")
		c.refused("thief", "ca renew", "unauthenticated", "revoked")
	})
}
