// Package checkpointcmd implements `strake checkpoint`, which manages the checkpoints of
// training runs. Packages strake/client/checkpoint, strake/ctl/dcp and strake/ctl/safetensors do the work.
package checkpointcmd
