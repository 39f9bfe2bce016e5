// Package job runs the archive jobs that the metadata leader assigns to a chunk server, in that server's
// process.
package job
