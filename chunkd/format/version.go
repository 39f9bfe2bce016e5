package format

// These are the format versions that this program writes on a device: for the superblock, for shard records and
// marks in the index, and for records of the append log.
const (
	SuperblockVersion = superblockVersion
	ShardVersion      = shardVersion
	MarkVersion       = markVersion
	LogVersion        = logVersion
)
