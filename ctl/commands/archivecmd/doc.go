// Package archivecmd has the commands for object storage: archive, stage and policy. Their logic
// is in package client/archive.
package archivecmd
