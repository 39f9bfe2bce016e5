package access

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network"
	"strake/proto/frame"
	"strake/proto/token"
)

// setUp returns a client's connection, and a token for it from a leader whose clock is off.
func setUp(t *testing.T, off time.Duration) (*Conn, []byte) {
	meta := identitytest.New(t, nil).Policy(identity.Meta, "m").Credentials
	signed, err := token.Sign(token.Claims{Cell: 1, Holder: "c", Volume: 2, WriteEpoch: 1, Expires: time.Now().Add(off + token.Lifetime)}, meta.Certificate())
	if err != nil {
		t.Fatal(err)
	}
	return &Conn{Peer: Peer{Holder: "c"}, Verifier: &Verifier{token.Verifier{Cell: 1, Credentials: meta}}}, signed
}

// check checks a request that names no shard.
func check(c *Conn, r frame.Request) error {
	r.Kind = frame.Sync
	_, err := c.Check(&r, r.Class, (&frame.SyncBody{}).AppendTo(nil), time.Now())
	return err
}

func TestATokenLastsItsLifetimeWhenTheClockIsAnHourOff(t *testing.T) {
	for _, off := range []time.Duration{-time.Hour, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c, signed := setUp(t, off)
			c.Verifier.SetTime(time.Now().Add(off))
			time.Sleep(token.Lifetime - time.Second)
			handle, err := c.Hello(signed)
			if err != nil || check(c, frame.Request{Token: handle}) != nil {
				t.Fatalf("the leader is %v off: the token was refused early: %v", off, err)
			}
			time.Sleep(2 * time.Second)
			if _, err := c.Hello(signed); err == nil || check(c, frame.Request{Token: handle}) == nil {
				t.Errorf("the leader is %v off: the token has not expired", off)
			}
		})
	}
}

func TestWithoutTheLeadersTimeARefusalNamesTheClocks(t *testing.T) {
	c, signed := setUp(t, -time.Hour)
	if _, err := c.Hello(signed); errs.KindOf(err) != errs.Unauthenticated || !strings.Contains(errs.HintOf(err), "clocks") {
		t.Errorf("got %v (%s)", err, errs.HintOf(err))
	}
}

func TestAConnectionKeepsOnlyItsNewestHandles(t *testing.T) {
	c, signed := setUp(t, 0)
	for range frame.MaxHandles + 1 {
		if _, err := c.Hello(signed); err != nil {
			t.Fatal(err)
		}
	}
	if first, second := check(c, frame.Request{Token: 1}), check(c, frame.Request{Token: 2}); errs.KindOf(first) != errs.Unauthenticated || second != nil {
		t.Errorf("the oldest handle: %v; the next: %v", first, second)
	}
}

func TestWhoNeedsTokens(t *testing.T) {
	strict := identitytest.New(t, nil).Policy(identity.Chunk, "s")
	moving := network.Policy{Credentials: strict.Credentials, Insecure: true}
	for role, want := range map[identity.Role]bool{identity.Meta: false, identity.Chunk: false,
		identity.Admin: true, identity.Client: true, identity.Node: true, identity.Monitor: true, identity.Anonymous: true} {
		id := identity.Identity{Role: role, Tenants: []string{"a"}}
		if got := PeerOf(strict, id).NeedsTokens(); got != want || PeerOf(moving, id).NeedsTokens() {
			t.Errorf("%v: got %v, want %v, and never while plaintext is accepted", role, got, want)
		}
	}
}
