// Package checkpointcmd implements `strake checkpoint`, which lists and removes the
// checkpoints of training runs. Package strake/client/checkpoint does the work.
package checkpointcmd
