// Package caller names the program on whose behalf a call is made. A mount puts the caller's ID into the
// context of each request, and the file system records it with the changes that it has accepted.
package caller
