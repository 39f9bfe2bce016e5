// Command model is an explicit-state model of the write, seal and recovery rules in
// docs/internals/architecture.md. It shares no code with the implementation.
//
// The model has one volume and k+m servers. Writer W1 appends to segments 0 and 1 and
// fails over to segment 2; it may keep running after it has lost the lease. W2 and W3
// take the lease and recover. Messages arrive in any order, servers restart and lose
// unsynced stripes, and up to m servers are lost permanently.
//
//	go run ./e2e/model -kinds N                                 breadth-first search
//	go run ./e2e/model -kinds FF,FN -walks 20000                random walks
//	go run ./e2e/model -kinds FF,FN -walks 20000 -off gapcut    disable a rule
//
// The exit code is 1 if a guarantee is violated, and the history is printed. A
// breadth-first search finds a shortest history; a random one is shrunk. The rules
// that -off accepts are listed in model.go. Some overlap: at these bounds, disabling only
// fencesync, cutrecord or oneentry has produced no violation.
//
// The tail copy is modeled as one durable step. Lost replies from the metadata service,
// a failure of segment 2, and seals that record a count instead of a list are not
// modeled.
package main
