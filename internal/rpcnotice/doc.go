// Package rpcnotice carries a sentence for the user from a server to a command, beside the reply to
// any unary call. It uses a gRPC trailer, which callers of earlier releases ignore.
package rpcnotice
