// Package s3input makes objects in an S3 store an input of dataset.Import. It is a package of its
// own so that programs that only read datasets do not link an S3 client.
package s3input
