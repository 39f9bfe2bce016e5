package agent

import (
	"bytes"
	"encoding/json"

	"strake/internal/errs"
)

// Call is the body of OpCall.
type Call struct {
	Method string          `json:"method"`
	Params json.RawMessage `json:"params,omitempty"`
}

// DecodeJSON decodes a call or its parameters into v, and refuses unknown fields.
// Absent parameters leave v as it is.
func DecodeJSON(b []byte, v any) error {
	if len(b) == 0 {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return errs.New(errs.InvalidArgument, "", "malformed call: %v", err).WithHint("check that the library is not newer than the agent")
	}
	return nil
}

// failure is the body of a reply whose status is not 0.
type failure struct {
	Kind    string `json:"kind"`
	Message string `json:"message"`
	Hint    string `json:"hint"`
	Errno   int    `json:"errno,omitempty"` // set if a file system refused the operation
}

// EncodeError returns the body of the reply that reports err.
func EncodeError(err error) []byte {
	f := failure{Kind: errs.KindOf(err).String(), Message: err.Error(), Hint: errs.HintOf(err)}
	if refusal, ok := err.(interface{ Errno() int }); ok {
		f.Errno = refusal.Errno()
	}
	b, _ := json.Marshal(f) // strings always encode
	return b
}

// DecodeError returns the error that a reply reports.
func DecodeError(status errs.Kind, body []byte) error {
	var f failure
	if json.Unmarshal(body, &f) != nil {
		f.Message = "the agent sent a malformed error"
	}
	return &errs.Error{Kind: status, Message: f.Message, Hint: f.Hint}
}

// Hello holds the parameters of the hello method.
type Hello struct {
	Version int    `json:"version"`
	Cell    string `json:"cell,omitempty"`
	Job     string `json:"job,omitempty"`
	Class   string `json:"class,omitempty"`
	// MountRelease is set by a mount, so that the cell can list it.
	MountRelease string `json:"mount_release,omitempty"`
}

// Welcome is the result of the hello method.
type Welcome struct {
	Version int    `json:"version"`
	Release string `json:"release"`
	Cell    string `json:"cell"`
	CellID  string `json:"cell_id"`
	PID     int    `json:"pid"`
	Cache   bool   `json:"cache"`
	// Private says that a library started the agent, which may end with that library's program.
	Private bool `json:"private,omitempty"`
	// Optional says that the agent has no cache and exports no metrics, so nothing is lost by bypassing it
	// for reads.
	Optional bool `json:"optional,omitempty"`
	// TakesUmask says that fs.mkdir and fs.open have the parameter umask, which release 0.6.0 refuses.
	TakesUmask bool `json:"takes_umask,omitempty"`
}

// Open holds the parameters of the open method.
type Open struct {
	Name     string `json:"name"`
	Write    bool   `json:"write,omitempty"`
	Force    bool   `json:"force,omitempty"`
	Class    string `json:"class,omitempty"`
	Dataset  bool   `json:"dataset,omitempty"`
	ExpectID string `json:"expect_id,omitempty"`
}

// Handle is the result of the open and stat methods.
type Handle struct {
	Handle   uint32 `json:"handle"`
	Name     string `json:"name"`
	ID       string `json:"id"`
	Size     int64  `json:"size"`
	Writable bool   `json:"writable"`
	Samples  *int64 `json:"samples,omitempty"` // nil unless it is a dataset
}

// Entry describes a file, a directory or a symbolic link in a dataset.
type Entry struct {
	Path   string `json:"path"`
	Type   string `json:"type"`
	Size   int64  `json:"size"`
	Mode   uint32 `json:"mode"`
	MTime  int64  `json:"mtime"`
	Sample *int64 `json:"sample,omitempty"` // files only
	Offset *int64 `json:"offset,omitempty"` // files only
	Target string `json:"target,omitempty"` // symbolic links only

	// The files below a directory are the samples from FirstSample on.
	FirstSample *int64 `json:"first_sample,omitempty"`
	Samples     *int64 `json:"samples,omitempty"`
}

// Prefetch holds the parameters of the cache.prefetch method.
type Prefetch struct {
	Handle uint32 `json:"handle"`
	Offset int64  `json:"offset"`
	Length int64  `json:"length"` // bytes of stored data; holes do not count
	Pin    bool   `json:"pin,omitempty"`
	// Shuffled lets the agent choose the order. Offset is then a position in that order: 0, or the Next of an earlier
	// result on the same handle. An agent with peers then fetches a whole tag until the handle is closed, and
	// each call reports the progress since the last.
	Shuffled bool `json:"shuffled,omitempty"`
}

// Prefetched is the result of the cache.prefetch method.
type Prefetched struct {
	CachedBytes  int64 `json:"cached_bytes"` // were in the cache already
	FetchedBytes int64 `json:"fetched_bytes"`
	Next         int64 `json:"next"`        // the offset to continue from; the size at the end
	TotalBytes   int64 `json:"total_bytes"` // stored data in the whole snapshot

	// The rest is set only by an agent that has peers, for a shuffled prefetch of a tag.

	PeerBytes int64 `json:"peer_bytes,omitempty"` // the part of FetchedBytes that came from other agents
	// UnverifiedBytes have arrived, and count in a later result once they are verified.
	UnverifiedBytes int64           `json:"unverified_bytes,omitempty"`
	Digest          *DigestProgress `json:"digest,omitempty"`        // set while the agent waits for the tag's digest
	WithoutPeers    string          `json:"without_peers,omitempty"` // why the agent reads only from the cell
}

// DigestProgress says how far the computation of a tag's digest is.
type DigestProgress struct {
	DoneBytes  int64 `json:"done_bytes"`
	TotalBytes int64 `json:"total_bytes"`
}

// CacheStatus is the result of the cache.show method. Its counters start with the agent.
type CacheStatus struct {
	Dir           string     `json:"dir"`
	Problem       string     `json:"problem,omitempty"` // why the cache is bypassed now
	CapacityBytes int64      `json:"capacity_bytes"`
	UsedBytes     int64      `json:"used_bytes"`
	PinnedBytes   int64      `json:"pinned_bytes"`
	HitBytes      int64      `json:"hit_bytes"`
	MissBytes     int64      `json:"miss_bytes"`
	EvictedBytes  int64      `json:"evicted_bytes"`
	CorruptReads  int64      `json:"corrupt_reads"`
	DiskErrors    int64      `json:"disk_errors"`
	Pins          []CachePin `json:"pins"`

	// PeerBytes and CellBytes are what prefetches took from other agents and from the cell.
	PeerBytes      int64  `json:"peer_bytes"`
	CellBytes      int64  `json:"cell_bytes"`
	PeerAddress    string `json:"peer_address,omitempty"` // where it listens for other agents
	ServedBytes    int64  `json:"served_bytes"`           // sent to other agents
	RejectedLeaves int64  `json:"rejected_leaves"`        // did not match their tag's digest
}

// CachePin is a snapshot that the cache does not evict.
type CachePin struct {
	Name        string `json:"name"`
	Bytes       int64  `json:"bytes"`        // space set aside for it
	CachedBytes int64  `json:"cached_bytes"` // data in that space
}
