// Package benchcmd implements `strake bench`: its flags, progress and output.
package benchcmd
