// Package s3 reads and writes objects in an S3-compatible store, through minio-go.
//
// Credentials come from the AWS environment variables, a profile or a named file. The package
// never asks the network or runs a program for them, and they appear in no error.
//
// Every call retries throttling, server errors and broken connections, and returns errors of
// package client: ErrUnauthenticated, ErrPermissionDenied, ErrNotFound (see [IsMissing]),
// ErrConflict (an object has changed, or see [ErrCold]), ErrOverloaded and ErrUnavailable.
package s3
