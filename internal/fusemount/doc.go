// Package fusemount has what the mounts of datasets and of file systems share: mounting and unmounting, the
// timeout and the errors of a request, and read-ahead.
package fusemount
