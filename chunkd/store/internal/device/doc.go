// Package device is the store's access to its disk. It counts traffic, takes the device out of
// service at the first failed sync, retries when file descriptors run out, and keeps a
// ballast file that it releases when the index finds the disk full. Safe for concurrent use.
package device
