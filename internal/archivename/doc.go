// Package archivename recognizes the file names of tar and zip archives.
package archivename
