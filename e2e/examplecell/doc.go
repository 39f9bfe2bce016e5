// Package examplecell starts the real cells that the library's examples run against. A program of
// your own connects with client.LoadConfig and client.Dial instead, for example to `strake dev`.
package examplecell
