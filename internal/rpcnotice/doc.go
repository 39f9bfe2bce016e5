// Package rpcnotice carries a message for the user from a server to a command, along with the reply to
// any unary call. It uses a gRPC trailer, which callers of earlier releases ignore.
package rpcnotice
