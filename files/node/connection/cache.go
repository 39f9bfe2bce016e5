package connection

import (
	"syscall"
	"time"

	"strake/files"
	"strake/proto/filespb"
)

// This file passes the node's requests and replies through its cache of names: see package namecache.

// answerFromCache is like Call for a request that the cache can answer. For any other request, it returns a
// nil reply.
//
// It holds mu from the check of the lease until install has returned. So any heartbeat that is built after
// another node has changed the file already lists the version in the answer as needed, and the name server
// keeps its blocks.
func (c *Conn) answerFromCache(r *filespb.Request, install func(*filespb.Reply)) (*filespb.Reply, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reply := c.cache.Answer(r, c.cfg.RT.LeaseNow())
	if reply == nil {
		return nil, nil
	}
	reply.Clock = uint64(c.clock) // The answer is as new as any reply.
	if reply.Errno != 0 {
		return reply, syscall.Errno(reply.Errno)
	}
	if install != nil {
		install(reply)
	}
	return reply, nil
}

// readAhead is [namecache.Cache.ReadAhead].
func (c *Conn) readAhead(r *filespb.Request) *filespb.Request {
	if r.GetLookup() == nil || c.index != nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cache.ReadAhead(r.GetLookup(), c.cfg.RT.LeaseNow())
}

// describeCache adds the description of the cache to a request that is about to be sent.
func (c *Conn) describeCache(r *filespb.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.Cache = c.cache.Begin(r, c.cfg.RT.LeaseNow())
}

func (c *Conn) learnNames(r *filespb.Request, reply *filespb.Reply, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if files.Session(r.Session) == c.session {
		c.cache.Learn(r, reply, began)
	}
}

// OnRevoke sets the function that ends what LendDirectory allows. It runs under mu, so it must not wait for the node.
func (c *Conn) OnRevoke(revoke func(dir files.Inode)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cache.Revoke = revoke
}

// LendDirectory is [namecache.Cache.Lend]. OnRevoke must precede it.
func (c *Conn) LendDirectory(dir files.Inode, ctime int64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cache.Lend(dir, ctime, c.cfg.RT.LeaseNow())
}

// TrimNames frees the cached names if they are old. The caller holds mu.
func (c *Conn) TrimNames() { c.cache.Trim(c.cfg.RT.LeaseNow()) }

// CachedNames returns the size of the cache, in names, inodes and extents.
func (c *Conn) CachedNames() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cache.Size()
}
