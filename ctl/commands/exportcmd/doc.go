// Package exportcmd implements the commands that serve a volume as a block device:
// attach, detach, nbd and nvme.
package exportcmd
