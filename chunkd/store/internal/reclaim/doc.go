// Package reclaim frees the files of deleted shards in small steps. Freeing a whole file at once stalls a drive's
// reads for tens of milliseconds if the file system discards the blocks, and a checkpoint has thousands of files.
//
// Files are freed gradually only while a class with a latency target uses the server. The pacing never
// delays a writer, because creating a shard that does not fit immediately frees as many files as needed.
//
// The queue is in memory only. Its files keep their names and have no records, so after a restart the store removes
// them as orphans. It does the same with a file that could not be removed.
package reclaim
