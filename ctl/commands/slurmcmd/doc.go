// Package slurmcmd has the commands that the scripts in deploy/slurm run.
package slurmcmd
