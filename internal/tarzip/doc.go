// Package tarzip recognizes the file names of tar and zip archives.
package tarzip
