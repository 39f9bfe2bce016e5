package rendezvous

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

// A mailbox holds one post, whose numbers are big-endian:
//
//	0        4        8
//	| length | CRC-32 | JSON ...
const (
	headerBytes  = 8
	mailboxBytes = 1 << 20
)

// openTries bounds the attempts to open a mailbox whose log is changing.
const openTries = 100

// post is the latest message in a rank's mailbox.
type post struct {
	Place Place
	Host  string
	Step  int             // the barrier that the rank has reached, counted from 1
	Body  json.RawMessage `json:",omitempty"`

	// Left is set in the rank's last post. The other fields describe the error with which it left, if any.
	Left        bool
	Kind        errs.Kind
	Error, Hint string
}

// failure returns the error with which the rank has left, or nil.
func (p post) failure() error {
	if p.Error == "" {
		return nil
	}
	return errs.New(p.Kind, "", "%s", p.Error).WithHint("%s", p.Hint)
}

// send replaces this rank's post.
func (g *Group) send(ctx context.Context, p post) error {
	p.Place, p.Host, p.Step = g.Place, g.Host, g.step
	text, err := json.Marshal(p)
	if err != nil {
		return errs.As(err, errs.Internal, "encode a message")
	}
	blocks := make([]byte, ((headerBytes+len(text))/layout.BlockSize+1)*layout.BlockSize)
	binary.BigEndian.PutUint32(blocks, uint32(len(text)))
	binary.BigEndian.PutUint32(blocks[4:], crc32.ChecksumIEEE(text))
	copy(blocks[headerBytes:], text)
	if _, err := g.mailbox.WriteAtContext(ctx, blocks, 0); err != nil {
		return err
	}
	return g.mailbox.Flush(ctx)
}

// receive returns a rank's post. That is the zero post if the mailbox is missing, empty or partly written.
func (g *Group) receive(ctx context.Context, rank int) (p post, err error) {
	v, err := g.openMailbox(ctx, rank)
	if err != nil {
		return p, ignore(err, errs.NotFound)
	}
	defer v.Close()
	var header [headerBytes]byte
	if _, err := v.ReadAtContext(ctx, header[:], 0); err != nil {
		return p, ignore(err, errs.NotFound)
	}
	length := binary.BigEndian.Uint32(header[:])
	if length == 0 || length > mailboxBytes-headerBytes {
		return p, nil
	}
	text := make([]byte, length)
	if _, err := v.ReadAtContext(ctx, text, headerBytes); err != nil {
		return p, ignore(err, errs.NotFound)
	}
	if crc32.ChecksumIEEE(text) != binary.BigEndian.Uint32(header[4:]) {
		return p, nil
	}
	err = json.Unmarshal(text, &p)
	return p, errs.As(err, errs.Version, "decode the message of rank %d", rank)
}

// openMailbox opens a rank's mailbox for reading. That can fail for a moment while its writer seals segments.
func (g *Group) openMailbox(ctx context.Context, rank int) (v *client.Volume, err error) {
	tries := 0
	err = poll(ctx, mailboxPoll, func() (_ bool, err error) {
		tries++
		v, err = g.cell.Open(ctx, g.mailboxName(rank), client.OpenOptions{})
		if err == nil || tries == openTries {
			return true, err
		}
		return false, ignore(err, errs.Busy)
	})
	return v, err
}
