// Package reclaim frees the files of deleted shards in small steps. Freeing a whole file at once stalls a drive's
// reads for tens of milliseconds if the file system discards the blocks, and a checkpoint has thousands of files.
//
// The queue is in memory only. Its files keep their names and have no records, so after a restart the store removes
// them as orphans. It does the same with a file that could not be removed.
package reclaim
