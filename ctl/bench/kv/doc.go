// Package kv replays the file operations of an inference engine's KV cache on several mounts of a cache.
//
// For each size, the nodes store objects as vLLM's directory back end does: a lookup, a temporary file with O_EXCL
// and O_DIRECT, and a rename. They write more than the cache holds. Each node then looks all objects up in
// batches, and reads another node's objects, with cold caches. Every byte is compared. The baseline reads
// the same number of bytes from a volume.
package kv
