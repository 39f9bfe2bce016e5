// Package datasetmount shows a dataset as a read-only directory tree, through FUSE.
//
// A dataset never changes, so the kernel may cache names, attributes, listings and data
// without limit. A node's ID is the entry's ID in the dataset, and a directory offset is
// the ID of the last entry returned. The file system therefore keeps no state for
// handles. Its memory is the dataset's page cache, the requests in flight and a bounded
// read-ahead.
package datasetmount
