// Package job carries out the metadata leader's requests for work with a store, in a chunk server's process.
package job
