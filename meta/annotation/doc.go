// Package annotation stores named strings with volumes, for programs such as the CSI driver.
// The cell interprets only the one that marks the restore of a file system.
//
// Annotations survive a rollback, and a removal that is undone before the name is used again.
// A clone, or a new volume with an old name, has none. The annotations of purged volumes are invisible
// at once, and each later change deletes a few of them.
package annotation
