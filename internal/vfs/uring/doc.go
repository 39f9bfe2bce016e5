// Package uring maps the queues of a Linux io_uring. Its users define their submission entries.
package uring
