// Package network measures quality of service where a link is the bottleneck. `make bench-network` runs it.
package network
