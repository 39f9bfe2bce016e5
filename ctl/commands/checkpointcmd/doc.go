// Package checkpointcmd implements `strake checkpoint`, which manages the checkpoints of
// training runs. Packages strake/client/checkpoint and strake/ctl/dcp do the work.
package checkpointcmd
