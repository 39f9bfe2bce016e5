// Package simclient runs the shipped client in the deterministic simulation. It is a test
// harness, and its exported names may change.
//
// It contains no protocol. Session, reader, writer, map replay, recovery and garbage
// collection are those of client/internal, assembled by package volume as for package client.
// This package replaces what they depend on: fibers replace goroutines and the clock, and messages that a [World]
// carries replace gRPC and TCP connections. It also reports the client's acknowledgements, flushes and
// recovery decisions to an [Observer].
//
// Blocking methods must be called from a fiber of their [Client]. When the Client is killed,
// they do not return.
package simclient
