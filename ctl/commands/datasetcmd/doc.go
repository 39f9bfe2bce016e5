// Package datasetcmd implements `strake dataset` and `strake mount`, on top of
// client/dataset and node/datasetmount. It keeps no state between commands.
package datasetcmd
