package fusemount

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files/fusemount/ledger"
)

const (
	// backlogKeys are followed by the number of a request, so that they sort in the kernel's order. The values are the kernel's bytes.
	backlogKeys = "backlog/"
	// maxBacklogBytes bounds the write-backs in the backlog. A file system accepts as much without waiting.
	maxBacklogBytes = 256 << 20
)

// backlog has the requests that the interim server (interim.go) has acknowledged, and that the file system
// must still execute. They are write-backs of mapped pages, and releases of handles and locks. They are in
// the ledger, so a further crash loses none.
type backlog struct {
	// pageBytes is the size of the write-backs.
	pageBytes int
	// releases has the keys of the other requests by their nodes, once the write-backs have been served.
	releases map[uint64][]string
}

func openBacklog(l *ledger.Ledger) backlog {
	b := backlog{releases: map[uint64][]string{}}
	for _, key := range l.Keys(backlogKeys) {
		b.pageBytes += pageBytesIn(l.Get(key))
	}
	return b
}

func pageBytesIn(request []byte) int {
	if isWriteBack(request) {
		return len(request)
	}
	return 0
}

// postpone puts a request into the backlog. It reports false if there is no room, or if the file system is ready.
func (i *interim) postpone(request []byte) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	pageBytes := i.backlog.pageBytes + pageBytesIn(request)
	if isClosed(i.ready) || pageBytes > maxBacklogBytes {
		return false
	}
	key := fmt.Sprintf("%s%020d", backlogKeys, copyOf[fuse.InHeader](request).Unique)
	if i.ledger.Put(key, bytes.Clone(request)) != nil {
		return false
	}
	i.backlog.pageBytes = pageBytes
	return true
}

// markIfKilled returns a copy of a request. If its thread was killed, the copy is marked, so that this is
// still known once the thread is gone.
func markIfKilled(request []byte) []byte {
	header := copyOf[fuse.InHeader](request)
	if Killed(header.Pid) {
		header.Pid = killedThread
	}
	request = bytes.Clone(request)
	copy(request, bytesOf(header))
	return request
}

// endInterim gives the file system the write-backs in the backlog, and then all other requests.
func (s *server) endInterim() {
	i := s.interim
	i.mu.Lock()
	defer i.mu.Unlock()
	i.releasing = map[uint64]chan struct{}{}
	for _, key := range i.ledger.Keys(backlogKeys) {
		request := i.ledger.Get(key)
		if isWriteBack(request) {
			s.replay(key)
			continue
		}
		node := copyOf[fuse.InHeader](request).NodeId
		i.backlog.releases[node] = append(i.backlog.releases[node], key)
		i.releasing[node] = make(chan struct{})
	}
	close(i.ready)
}

// replayReleases runs as a worker that is already counted in s.workers, so the server neither pauses nor
// ends before the backlog is empty. A release can wait for a commit, and the commit can wait for further
// requests. So a release holds up only the later releases of its node.
func (s *server) replayReleases() {
	defer s.work()
	i := s.interim
	select {
	case <-i.ready:
	case <-i.requests.ctx.Done():
		if i.abandon() {
			return
		}
		<-i.ready
	}
	var nodes sync.WaitGroup
	for node, keys := range i.backlog.releases {
		nodes.Go(func() {
			defer close(i.releasing[node])
			for _, key := range keys {
				s.replay(key)
			}
		})
	}
	nodes.Wait()
}

// abandon ends the wait for a file system after the mount has ended. It reports false if the file system is
// already ready, or is still needed for write-backs.
func (i *interim) abandon() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if isClosed(i.ready) || i.backlog.pageBytes > 0 {
		return false
	}
	close(i.abandoned)
	return true
}

// replay serves a request of the backlog, and removes it. The kernel has already received its reply.
func (s *server) replay(key string) {
	s.protocol.HandleRequest([][]byte{s.ledger.Get(key)}, [][]byte{make([]byte, maxReplyHeader)})
	if err := s.ledger.Put(key, nil); err != nil {
		panic(err) // The machine has no memory left. A later process would repeat the request after newer ones.
	}
}
