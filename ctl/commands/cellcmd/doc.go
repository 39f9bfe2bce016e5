// Package cellcmd implements the commands that monitor and maintain a cell and its servers.
package cellcmd
