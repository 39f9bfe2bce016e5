package server

import (
	"strake/internal/errs"
	"strake/proto/frame"
)

// sync starts an asynchronous Sync, which runs after the connection's earlier appends are stored (I4 in
// doc.go).
func (c *conn) sync(r *request) error {
	body, err := frame.DecodeSync(r.meta)
	if err != nil {
		return c.refuse(r, err)
	}
	r.dev = c.srv.devices.byID(body.Device)
	if r.dev == nil {
		return c.refuse(r, errs.New(errs.NotHere, "sync", "device %d is not on this server", body.Device).
			WithHint("ask for the placement"))
	}
	r.shards, r.incarnation = body.Shards, body.Incarnation
	if c.appends.active() {
		return c.enqueue()
	}
	return c.spawn((*conn).serveSync)
}

// serveSync makes r.shards durable and adds the reply to out. It bypasses the scheduler: many syncs wait for
// one write of the store, and they would hold dispatch slots without using the device.
func (c *conn) serveSync(r *request, out *batch) {
	err := r.dev.err()
	if err == nil {
		from := r.started()
		err = r.dev.Store.Sync(r.Epoch, r.incarnation, r.shards)
		r.ended(from)
	}
	c.finish(r, out, nil, err)
}

// list starts an asynchronous List of a shard's stripe headers.
func (c *conn) list(r *request) (err error) {
	if r.listed, err = frame.DecodeList(r.meta); err != nil {
		return c.refuse(r, err)
	}
	if r.dev, err = c.srv.devices.find(r.listed.Shard); err != nil {
		return c.refuse(r, err)
	}
	r.read.Shard = r.listed.Shard
	return c.spawn((*conn).serveList)
}

func (c *conn) serveList(r *request, out *batch) {
	l := r.listed
	most := int(min(l.Most, maxListBytes))
	memory, err := r.dev.memory.Wait(c.srv.ctx, c.claim(r, maxListBytes))
	if err != nil {
		c.finish(r, out, nil, errs.Wrap(err, "wait for memory"))
		return
	}
	out.grants = append(out.grants, memory)
	var headers []byte
	var answer frame.ListReply
	err = r.schedule(c.srv.ctx, r.tag(false, most), func() {
		from := r.started()
		r.err = r.permitted()
		if r.err == nil {
			var n int
			headers, n, answer.Next, r.err = r.dev.Store.List(l.Shard, l.From, most)
			answer.Count = uint32(n)
		}
		r.ended(from)
	})
	if err == nil {
		headers, err = r.grant.TrimList(r.dev.Store, l.Shard, headers, &answer)
	}
	if err != nil {
		c.finish(r, out, nil, err)
		return
	}
	r.served()
	r.reply.Generation = l.Shard.Generation
	out.add(&r.reply, answer.AppendTo(nil), []piece{{bytes: headers}})
}

// maxListBytes caps the headers in a List reply. The store returns at least one header, which always fits.
const maxListBytes = 1 << 20
