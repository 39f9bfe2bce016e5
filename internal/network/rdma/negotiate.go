package rdma

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"
	"unicode"

	"strake/internal/errs"
	"strake/internal/network/rdma/verbs"
)

// Version of the negotiation and of package flow's protocol. A server appends it to its reply to a hello
// that has frame.Upgrade, and a client of a later version speaks the server's.
const Version = 1

const (
	maxMessage = 1024
	// probeBytes fills several packets of the largest MTU.
	probeBytes = 16 << 10
	// probeTimeout allows for three lost packets.
	probeTimeout = time.Second
)

// message is one step of the negotiation on TCP: the client's offer, the server's answer and, if both have
// an endpoint, the client's verdict on the probe. It is JSON after two bytes of length.
type message struct {
	Endpoint *verbs.Endpoint `json:"endpoint,omitempty"`
	Fallback *Fallback       `json:"fallback,omitempty"`
	DSCP     uint8           `json:"dscp,omitempty"`     // in the answer: the traffic class of both directions
	Required bool            `json:"required,omitempty"` // in the answer: the server refuses TCP
}

func send(w io.Writer, m message) error {
	text, _ := json.Marshal(m) // no field of a message can fail to marshal
	_, err := w.Write(append(binary.LittleEndian.AppendUint16(nil, uint16(len(text))), text...))
	return err
}

// receive reads one message and nothing beyond it. An offer or an answer needs an endpoint or a fallback.
func receive(r io.Reader, verdict bool) (m message, err error) {
	var length uint16
	if err := binary.Read(r, binary.LittleEndian, &length); err != nil {
		return m, err
	}
	malformed := errs.New(errs.Corrupt, "negotiate RDMA", "the peer's message is malformed")
	if length > maxMessage {
		return m, malformed
	}
	text := make([]byte, length)
	if _, err := io.ReadFull(r, text); err != nil {
		return m, err
	}
	if json.Unmarshal(text, &m) != nil || !verdict && m.Endpoint == nil && m.Fallback == nil {
		return m, malformed
	}
	if f := m.Fallback; f != nil { // it ends up in metric labels and on terminals
		f.Detail = strings.Map(printable, f.Detail)
		if f.Reason.Hint() == "" {
			f.Reason = Failed
		}
	}
	return m, nil
}

func printable(r rune) rune {
	if !unicode.IsPrint(r) {
		return ' '
	}
	return r
}

// Link is a connection that is being negotiated.
type Link struct {
	Messages io.ReadWriter // its frames, through TLS if they are encrypted; nil if the server does not negotiate
	TCP      net.Conn      // the connection beneath Messages. The caller sets its deadline, or closes it to abort.
}

func (l Link) local() netip.Addr {
	addr, _ := netip.ParseAddrPort(l.TCP.LocalAddr().String())
	return addr.Addr()
}

// Offer is the client's side of the negotiation. It returns either a connection that owns l.TCP, or the
// reason why l stays on TCP. Unless retry is set, it does not test a path that failed last time. Errors:
// those of l, and Unavailable if either end requires RDMA.
func (h *Host) Offer(l Link, server string, retry bool) (c *Conn, why *Fallback, err error) {
	var answer message
	if l.Messages == nil {
		why = fallback(NotOffered, "the server's release has no RDMA support")
	} else {
		c, answer, err = h.offer(l, server, retry)
		if c == nil {
			why = answer.Fallback
		}
	}
	if err != nil && why == nil {
		return nil, nil, err
	}
	if why != nil && (h.Requires() || answer.Required) {
		why = &Fallback{why.Reason, why.Detail, "the server"}
		if h.Requires() {
			why.Refuser = "this client"
		}
		err = why.Refusal(why.Refuser)
	}
	h.record(server, why)
	return c, why, err
}

// offer returns the connection, or else the server's answer with the fallback that applies.
func (h *Host) offer(l Link, server string, retry bool) (c *Conn, answer message, err error) {
	offer := message{Fallback: h.Failure(server)}
	if last := offer.Fallback; last == nil || last.Reason != NoPath && last.Reason != TimedOut || last.Refuser != "" || retry {
		c, offer = h.prepare(l, "client")
	}
	if err = send(l.Messages, offer); err == nil {
		answer, err = receive(l.Messages, false)
	}
	answer.Fallback = cmp.Or(offer.Fallback, answer.Fallback)
	if err == nil && answer.Fallback == nil {
		answer.Fallback = c.connect(h.settings, *answer.Endpoint, answer.DSCP)
		if answer.Fallback == nil {
			answer.Fallback = c.probe(*answer.Endpoint)
		}
		err = send(l.Messages, message{Fallback: answer.Fallback})
	} else if errors.Is(err, os.ErrDeadlineExceeded) && c != nil { // resolving a wrong GID can take longer than the caller waits
		answer.Fallback = fallback(TimedOut, "the server did not connect to %s in time", offer.Endpoint.GID)
	}
	if err != nil || answer.Fallback != nil {
		c.discard()
		return nil, answer, err
	}
	c.follow(l.TCP)
	return c, answer, nil
}

// prepare opens this end, and returns the message that describes it or says why there is none.
func (h *Host) prepare(l Link, end string) (*Conn, message) {
	c, why := h.open(l.local())
	if why != nil {
		return nil, message{Fallback: why.at(end)}
	}
	own := c.queue.Endpoint()
	return c, message{Endpoint: &own}
}

// Answer is the server's side of the negotiation. Its results are those of Offer.
func (h *Host) Answer(l Link, dscp uint8) (c *Conn, why *Fallback, err error) {
	offer, err := receive(l.Messages, false)
	if err != nil {
		return nil, nil, err
	}
	answer := message{Fallback: offer.Fallback}
	if answer.Fallback == nil {
		c, answer = h.prepare(l, "server")
		if c != nil {
			answer.Fallback = c.connect(h.settings, *offer.Endpoint, dscp)
		}
	}
	answer.DSCP, answer.Required = dscp, h.Requires()
	why, err = answer.Fallback, send(l.Messages, answer)
	if why == nil && err == nil {
		why, err = c.echo(l)
	}
	if why == nil && err == nil {
		c.follow(l.TCP)
		return c, nil, nil
	}
	c.discard()
	if err == nil && h.Requires() {
		err = why.Refusal("the server")
	}
	return nil, why, err
}

func (c *Conn) connect(s Settings, peer verbs.Endpoint, dscp uint8) *Fallback {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dscp = dscp
	own := c.queue.Endpoint()
	if onEthernet(own) != onEthernet(peer) {
		return fallback(NoPath, "%s cannot reach %s: one is on InfiniBand, and the other on Ethernet", own.GID, peer.GID)
	}
	err := c.queue.Connect(s.choosePath(c.port, own, peer, dscp))
	if err != nil {
		return fallback(NoPath, "%s cannot reach %s: %v", own.GID, peer.GID, err)
	}
	return nil
}

// probe sends packets of the full MTU to the peer, which echoes them. A wrong GID, MTU or partition cannot
// be detected in any other way.
func (c *Conn) probe(peer verbs.Endpoint) *Fallback {
	out, back := make([]byte, probeBytes), make([]byte, probeBytes)
	rand.Read(out)
	c.SetDeadline(time.Now().Add(probeTimeout))
	defer c.SetDeadline(time.Time{})
	_, err := c.Write(out)
	if err == nil {
		_, err = io.ReadFull(c, back)
	}
	if own := c.queue.Endpoint(); err != nil || !bytes.Equal(out, back) {
		return fallback(NoPath, "test packets of %d bytes from %s to %s did not come back%s", min(own.MTU, peer.MTU), own.GID, peer.GID, describePartitionProblem(own, peer))
	}
	return nil
}

// echo sends the probe back, and waits for the client's verdict.
func (c *Conn) echo(l Link) (*Fallback, error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.CopyN(c, c, probeBytes) // the client's verdict reports a failure
	}()
	verdict, err := receive(l.Messages, true)
	c.SetDeadline(time.Unix(1, 0))
	<-done
	c.SetDeadline(time.Time{})
	return verdict.Fallback, err
}
