package transporttest

import (
	"strake/internal/errs"
	"strake/proto/frame"
)

// Handler answers requests in place of a chunk server. It owns meta and payload until it replies. It may reply
// later and from another goroutine. The reply's data is copied before reply returns. Only the first reply counts.
type Handler func(req frame.Request, meta, payload []byte, reply ReplyFunc)

// ReplyFunc sends a reply. It sets Kind, ID and the lengths.
type ReplyFunc func(r frame.Reply, meta []byte, payload ...[]byte)

// Refuse replies with an error.
func (reply ReplyFunc) Refuse(err error) {
	reply(frame.Reply{Status: errs.KindOf(err)}, frame.AppendError(nil, err))
}
