// Package s3gateway tests docs/guides/s3.md. It runs the guide's commands on a cell of processes, with real
// mounts, versitygw and minio-go, all on loopback. `make test-s3` runs the tests, which need root. Without the
// flag -strake they are skipped.
package s3gateway
