// Package pipeline runs jobs concurrently, each in a buffer of its own, and finishes them in
// the order in which they started. Its memory does not depend on the number of jobs.
package pipeline
