// Package requests builds the requests that several parts of a node send to the name server.
package requests
