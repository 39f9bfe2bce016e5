package agentcall

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"

	"strake/internal/errs"
	wire "strake/proto/agent"
)

// Agent says which agent to call.
type Agent struct {
	Socket string
	// Cell has the addresses of the cell that the agent must serve. If it is empty, any cell is accepted.
	Cell string
}

// Call runs a method on a new connection, and returns the cell that the agent serves.
func (a Agent) Call(ctx context.Context, method string, params, result any) (cell string, _ error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", a.Socket)
	if err != nil {
		return "", errs.As(err, errs.Unavailable, "connect to the agent")
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()

	var welcome wire.Welcome
	err = call(conn, "hello", wire.Hello{Version: wire.Version, Cell: a.Cell, Job: "strake-login"}, &welcome)
	if err == nil {
		err = call(conn, method, params, result)
	}
	if err != nil {
		return "", errs.Wrap(cmp.Or(ctx.Err(), err), "call the agent at %s", a.Socket)
	}
	return welcome.Cell, nil
}

func call(conn net.Conn, method string, params, result any) error {
	body, err := json.Marshal(map[string]any{"method": method, "params": params})
	if err != nil {
		return err
	}
	request := wire.Request{Op: wire.OpCall, Length: uint32(len(body))}
	if _, err := conn.Write(append(request.Append(nil), body...)); err != nil {
		return errs.As(err, errs.Unavailable, "send %s", method)
	}
	status, body, err := receive(conn)
	if err != nil {
		return errs.As(err, errs.Unavailable, "receive the reply to %s", method)
	}
	if status != errs.OK {
		return wire.DecodeError(status, body)
	}
	return json.Unmarshal(body, result)
}

func receive(conn net.Conn) (status errs.Kind, body []byte, _ error) {
	header := make([]byte, wire.ReplySize)
	if _, err := io.ReadFull(conn, header); err != nil {
		return 0, nil, err
	}
	reply, err := wire.DecodeReply(header)
	if err != nil {
		return 0, nil, err
	}
	body = make([]byte, reply.Length)
	_, err = io.ReadFull(conn, body)
	return reply.Status, body, err
}
