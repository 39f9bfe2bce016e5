// Package archive tests imports from S3, archives, staging and policies with the strake command, a
// cell of processes and a real S3 server, all on loopback. `make test-archive` runs the tests, and
// `make bench-archive` the benchmarks; without the flag -archive they are skipped.
package archive
