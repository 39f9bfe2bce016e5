package chunkd

import "strake/chunkd/store"

// OpenFileNeeds returns the open-file limit below which a server with the given number of devices refuses to
// start, and the limit below which it keeps fewer files and connections open.
func OpenFileNeeds(devices int) (least, ample int) {
	return ownFiles + minConnections + devices*store.LeastFiles, ampleFiles(devices)
}
