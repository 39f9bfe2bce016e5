package attach

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"sync"
	"time"

	"strake/client"
)

// The control socket carries one request and one reply, as JSON. A client that closes
// its end cancels the request.
type (
	detachRequest struct {
		Force bool `json:"force"`
	}
	detachReply struct {
		Kind    uint16 `json:"kind"` // a client.Kind; 0 means done
		Message string `json:"message"`
		Hint    string `json:"hint"`
	}
)

// Detach removes the device with the given volume name, device path or link, and returns its attachment.
// Unless forced, it refuses a device in use (client.ErrBusy), and waits until every write is durable.
func (h Host) Detach(ctx context.Context, name string, force bool) (Attachment, error) {
	a, err := h.Find(name)
	if err == nil {
		err = needRoot()
	}
	if err == nil {
		err = h.detach(ctx, a, force)
	}
	return a, client.WrapError(err, "detach %s", name)
}

func (h Host) detach(ctx context.Context, a Attachment, force bool) error {
	dir := h.dirOf(a.Name)
	lock, err := dir.lock()
	if errors.Is(err, client.ErrBusy) {
		return dir.askDaemon(ctx, detachRequest{Force: force})
	}
	if err != nil {
		return err
	}
	defer lock.Close()
	if a, err = dir.load(); errors.Is(err, fs.ErrNotExist) { // another command came first
		return dir.remove()
	}
	if err == nil && h.ownsDevice(a) {
		err = h.removeOrphan(a, force)
	}
	if err != nil {
		return err
	}
	return errors.Join(h.unlink(a), dir.remove())
}

// removeOrphan removes a device whose daemon has died. The cell recovers the volume
// when that daemon's lease expires.
func (h Host) removeOrphan(a Attachment, force bool) error {
	driver, err := h.driverNamed(a.Driver)
	if err == nil && !force {
		err = checkUnused(a.Device)
	}
	if err != nil {
		return err
	}
	return driver.Remove(a.Device)
}

func (d stateDir) askDaemon(ctx context.Context, r detachRequest) error {
	var c net.Conn
	err := d.withSocketPath(func(path string) (err error) {
		c, err = new(net.Dialer).DialContext(ctx, "unix", path)
		return err
	})
	if err != nil {
		return &client.Error{Kind: client.ErrBusy, Message: "its daemon is starting or stopping", Cause: err, Hint: "try again"}
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	var reply detachReply
	if err = json.NewEncoder(c).Encode(r); err == nil {
		err = json.NewDecoder(c).Decode(&reply)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return &client.Error{Kind: client.ErrUnavailable, Message: "its daemon did not answer", Cause: err, Hint: "see `strake attach ls`"}
	case reply.Kind != 0:
		return &client.Error{Kind: client.Kind(reply.Kind), Message: reply.Message, Hint: reply.Hint}
	}
	return nil
}

// listen opens the control socket, for root alone.
func (d stateDir) listen() (l *net.UnixListener, err error) {
	if err := os.Remove(d.file("control")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	err = d.withSocketPath(func(path string) (err error) {
		l, err = net.ListenUnix("unix", &net.UnixAddr{Name: path})
		return err
	})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // the path is no longer valid
	if err := os.Chmod(d.file("control"), 0o600); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// withSocketPath calls use with a short path to the control socket. The real one can exceed
// the 107 bytes that a socket address holds.
func (d stateDir) withSocketPath(use func(path string) error) error {
	dir, err := os.Open(string(d))
	if err != nil {
		return err
	}
	defer dir.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/control", dir.Fd()))
}

// serveControl answers requests until ctx ends. They run concurrently, so that a forced
// detach can overtake one that waits for servers.
func (d *Daemon) serveControl(ctx context.Context) {
	var requests sync.WaitGroup
	defer requests.Wait()
	context.AfterFunc(ctx, func() { d.control.Close() })
	for {
		c, err := d.control.Accept()
		if err != nil {
			return
		}
		requests.Go(func() { d.answer(ctx, c) })
	}
}

func (d *Daemon) answer(ctx context.Context, c net.Conn) {
	defer c.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { c.SetReadDeadline(time.Now()) })
	var r detachRequest
	if json.NewDecoder(c).Decode(&r) != nil {
		return
	}
	go func() {
		io.Copy(io.Discard, c)
		cancel()
	}()
	var reply detachReply
	if err := d.detach(ctx, r.Force); err != nil {
		reply = detachReply{Kind: uint16(client.KindOf(err)), Message: err.Error(), Hint: client.HintOf(err)}
	}
	_ = json.NewEncoder(c).Encode(reply) // the client may have left
}
