package linkprobe

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// controlPort reaches a server's gRPC services.
type controlPort struct {
	pool    *rpc.Pool
	address string
	traffic uint64 // from the last reply
}

func newControlPort(policy network.Policy, cell layout.CellID, address string) *controlPort {
	pool := rpc.NewPool(policy)
	pool.Bind(uint64(cell))
	return &controlPort{pool: pool, address: address}
}

func (p *controlPort) echo(ctx context.Context, n int) (time.Duration, error) {
	conn, err := p.pool.Get(p.address)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	reply, err := pb.NewLinksClient(conn).Echo(ctx, &pb.EchoRequest{Padding: make([]byte, n)})
	if err != nil {
		return 0, CallError(err)
	}
	p.traffic = reply.GetTraffic()
	return time.Since(began) / 2, nil // The reply begins only when the whole request has arrived.
}

func (p *controlPort) close() { p.pool.Close() }

// CallError converts the error of a call to the Links service. It is Version if the server lacks the service.
func CallError(err error) error {
	if status.Code(err) == codes.Unimplemented {
		return errs.As(err, errs.Version, "")
	}
	return pb.FromStatus(err)
}

const (
	// PingPadding is the most padding that one ping may have, in bytes.
	PingPadding = 4096
	// pingsPerWrite fill several packets of any size.
	pingsPerWrite = 8
)

// dataPort reaches a chunk server's data plane. It sends padded pings and no hello, so the connection
// stays on TCP and does not count as a client's.
type dataPort struct {
	policy  network.Policy
	address string
	conn    net.Conn // nil before the first echo
	// The server that answered. Both are 0 until it has signed a reply.
	cell   layout.CellID
	server layout.ServerID
}

// signatureLen is the length of the IDs that Sign writes.
const signatureLen = 16

// Sign writes a chunk server's identity into the padding of a ping that it is about to return, if there is room.
func Sign(padding []byte, cell layout.CellID, server layout.ServerID) {
	if len(padding) >= signatureLen {
		binary.LittleEndian.PutUint64(padding, uint64(cell))
		binary.LittleEndian.PutUint64(padding[8:], uint64(server))
	}
}

func (p *dataPort) echo(ctx context.Context, n int) (time.Duration, error) {
	if p.conn == nil {
		p.policy.TrustedFabric = false // It would add a handshake.
		conn, err := p.policy.DialServer(ctx, p.address, identity.Chunk)
		if err != nil {
			return 0, err
		}
		p.conn = conn
	}
	stop := context.AfterFunc(ctx, p.close)
	defer stop()
	batch, writes := encodePings(n)
	began := time.Now()
	var sender sync.WaitGroup
	defer sender.Wait()
	sender.Go(func() {
		for range writes {
			_, _ = p.conn.Write(batch) // After a failure, the read fails too.
		}
	})
	if err := p.receive(writes * len(batch)); err != nil { // Each reply is as long as its request.
		p.close()
		return 0, errs.As(err, errs.Unavailable, "ping %s", p.address)
	}
	return time.Since(began), nil
}

// receive reads n bytes of replies, and notes the signature in the first.
func (p *dataPort) receive(n int) error {
	var first [frame.HeaderLen + signatureLen]byte
	if n >= len(first) {
		if _, err := io.ReadFull(p.conn, first[:]); err != nil {
			return err
		}
		signature := first[frame.HeaderLen:]
		p.cell = layout.CellID(binary.LittleEndian.Uint64(signature))
		p.server = layout.ServerID(binary.LittleEndian.Uint64(signature[8:]))
		n -= len(first)
	}
	_, err := io.CopyN(io.Discard, p.conn, int64(n))
	return err
}

// encodePings returns a batch of pings, and how many times to write it in order to send about n bytes.
func encodePings(n int) (batch []byte, writes int) {
	padding := min(n, PingPadding)
	count := min(n/padding, pingsPerWrite)
	length := frame.HeaderLen + padding
	batch = make([]byte, count*length)
	for at := 0; at < len(batch); at += length {
		ping := frame.Request{Kind: frame.Ping}
		ping.Encode(batch[at:], batch[at+frame.HeaderLen:at+length])
	}
	return batch, n / (count * padding)
}

func (p *dataPort) close() {
	if p.conn != nil {
		p.conn.Close()
	}
}
