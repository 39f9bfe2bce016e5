// Package jobs runs policies and stages tags in a chunk server's process, at the request of the
// metadata leader. Each job has a session of its own, and ends with its call.
package jobs
