// Package fscmd holds the commands under `strake fs`. Package datasetcmd has `strake mount`.
package fscmd
