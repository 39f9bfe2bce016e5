package peers

import (
	"errors"
	"io"
	"math"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/peer"

	"strake/client"
	"strake/client/peering"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/agent/peerpb"
)

// ask requests the model's first block from an agent, and returns how many bytes arrive.
func (a *agent) ask(as network.Policy, tag layout.SnapshotID, proof []byte, ticket uint64) (bytes int, err error) {
	request := &peerpb.ReadLeafRequest{Tag: uint64(tag), Proof: proof, Ticket: ticket, Ranges: []*peerpb.Range{{Offset: a.data[0].Offset, Length: layout.BlockSize}}}
	replies := make(chan *peerpb.ReadLeafReply, 1000)
	err = (&Node{policy: as}).call(a.Context(), a.Address(), 0, request, replies)
	for len(replies) > 0 {
		bytes += len((<-replies).Data)
	}
	return bytes, err
}

func TestAnAgentServesOnlyThoseWhoMayReadThatTag(t *testing.T) {
	withCrowd(t, smallLeaf, func(c *crowd) {
		c.tag("rival/model", "v1", c.data...) // with the same digest
		c.tag("acme/model", "v2")
		a := c.newAgent()
		a.prefetch(model)
		own, rival := c.credentials("acme"), c.credentials("rival")
		member := c.join(own, model, "127.0.0.1:1")
		ofRival := c.join(rival, "rival/model@v1", "127.0.0.1:2").Proof()
		ofOtherTag := c.join(own, "acme/model@v2", "127.0.0.1:1").Proof()
		stranger := identitytest.New(t, c.cell.Policy.Network).Policy(identity.Node, "gpu2", "acme")
		for name, call := range map[string]struct {
			as    network.Policy
			proof []byte
		}{
			"no proof":                      {own, nil},
			"a proof for another tag":       {own, ofOtherTag},
			"an equal digest":               {rival, ofRival},
			"the proof of another node":     {rival, member.Proof()},
			"no TLS":                        {network.Policy{Network: own.Network}, member.Proof()},
			"a certificate of another cell": {stranger, member.Proof()},
		} {
			if bytes, err := a.ask(call.as, member.Tag(), call.proof, 0); bytes != 0 || err == io.EOF {
				c.Errorf("%s: got %d bytes, %v", name, bytes, err)
			}
		}
		if bytes, err := a.ask(own, member.Tag(), member.Proof(), 0); bytes != layout.BlockSize || err != io.EOF {
			c.Errorf("a member gets %d bytes, %v", bytes, err)
		}

		_, err := c.admin.ShareTag(c.Context(), model, "rival")
		c.must(err)
		if bytes, err := a.ask(rival, member.Tag(), c.join(rival, model, "127.0.0.1:2").Proof(), 0); bytes != layout.BlockSize {
			c.Errorf("a tenant that the tag is shared with gets %d bytes, %v", bytes, err)
		}
	})
}

func TestAnAgentKeepsNoEarlierAgentWaiting(t *testing.T) {
	withCrowd(t, smallLeaf, func(c *crowd) {
		c.addFake(func(_ *peerpb.ReadLeafRequest, out peerpb.Transfer_ReadLeafServer) error { return keepWaiting(out) })
		earlier := c.credentials("acme")
		member := c.join(earlier, model, "127.0.0.1:1")
		a := c.newAgent()
		defer a.begin(model).Close()
		began := time.Now()
		if _, err := a.ask(earlier, member.Tag(), member.Proof(), uint64(member.List().Self.Ticket)); !errors.Is(err, errs.NotFound) || time.Since(began) > heartbeatEvery {
			c.Errorf("got %v after %v, want NotFound at once", err, time.Since(began))
		}
	})
}

func FuzzCheckRanges(f *testing.F) {
	const block, leaf = layout.BlockSize, peering.LeafBytes
	for _, seed := range [][4]int64{{0, block, block, block}, {0, block, 0, block}, {-block, block, 0, block}, {0, 1, block, block},
		{0, block, leaf, block}, {0, block, block, math.MaxInt64 &^ (block - 1)}, {leaf, block, math.MinInt64, block}, {0, 0, 0, block}} {
		f.Add(seed[0], seed[1], seed[2], seed[3])
	}
	f.Fuzz(func(t *testing.T, a, aLength, b, bLength int64) {
		if checkRanges([]*peerpb.Range{{Offset: a, Length: aLength}, {Offset: b, Length: bLength}}) != nil {
			return
		}
		ascending := a >= 0 && aLength > 0 && b >= a && b-a >= aLength && bLength > 0
		if !ascending || bLength > leaf || a/leaf != (b+(bLength-1))/leaf || (a|aLength|b|bLength)%block != 0 {
			t.Errorf("%d bytes at %d and %d bytes at %d are accepted", aLength, a, bLength, b)
		}
	})
}

func TestACallerGetsTheMarkOfAClassThatItMayUse(t *testing.T) {
	m := marks{expires: time.Now().Add(time.Hour), classes: []client.Class{{Number: 1, Name: "inference", DSCP: 34}, {Number: 2, Name: "background", DSCP: 8}}}
	for _, c := range []struct {
		class   string
		allowed []layout.Class
		want    uint8
	}{{"inference", nil, 34}, {"inference", []layout.Class{2, 1}, 34}, {"inference", []layout.Class{2}, 8}, {"unknown", nil, 0}} {
		if got := m.lookUp(t.Context(), nil, c.class, c.allowed); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestAHandlerMarksItsSocket(t *testing.T) {
	must := (&crowd{T: t}).must
	l, err := network.Policy{}.ListenFor(t.Context(), "127.0.0.1:0", network.Port{Protocol: network.ServerFirst})
	must(err)
	defer l.Close()
	caller, err := network.Policy{}.Dial(t.Context(), l.Addr().String())
	must(err)
	defer caller.Close()
	conn, err := markingListener{l}.Accept()
	must(err)
	defer conn.Close()
	markConnection(peer.NewContext(t.Context(), &peer.Peer{LocalAddr: conn.LocalAddr()}), 34)
	socket, err := network.Raw(conn).(syscall.Conn).SyscallConn()
	must(err)
	must(socket.Control(func(fd uintptr) {
		if tos, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_TOS); tos>>2 != 34 {
			t.Errorf("the socket has the DSCP %d, %v; want 34", tos>>2, err)
		}
	}))
}
