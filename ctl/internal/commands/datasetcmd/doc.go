// Package datasetcmd implements `strake dataset` and `strake mount`, on top of
// client/dataset and client/dataset/mount. It keeps no state between commands.
package datasetcmd
