// Package s3test runs versitygw, a real S3 server, on loopback for tests, with a proxy in front
// that injects faults. The module in ../versitygw pins its version.
package s3test
