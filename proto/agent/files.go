package agent

// ReadData holds the parameters of fs.read_data, which reads bytes of a data volume to the start of a buffer.
type ReadData struct {
	Handle uint32 `json:"handle"`
	Buffer uint32 `json:"buffer"`
	Volume uint64 `json:"volume"` // the data volume's number in the file system
	// Epoch and Seq are a position in the volume's log at which the requested bytes had been written.
	Epoch  uint64 `json:"epoch"`
	Seq    uint64 `json:"seq"`
	Offset int64  `json:"offset"`
	Length uint64 `json:"length"`
}

// Prefetching is the result of fs.prefetch: the progress since fs.begin_prefetch.
type Prefetching struct {
	Name string `json:"name"` // the name under which the cache lists its pin
	// Scanning says that the agent is still looking for files, and so does not know TotalBytes.
	Scanning     bool  `json:"scanning"`
	Files        int64 `json:"files"`
	TotalBytes   int64 `json:"total_bytes"`
	CachedBytes  int64 `json:"cached_bytes"` // bytes that were already in the cache
	FetchedBytes int64 `json:"fetched_bytes"`
	Done         bool  `json:"done"`
}
