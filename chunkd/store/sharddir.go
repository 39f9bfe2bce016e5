package store

// ShardDir is the directory of a device that holds its shard files.
const ShardDir = shardDir
