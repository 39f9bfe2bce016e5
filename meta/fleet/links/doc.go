// Package links finds the servers that send heartbeats although a faulty network link prevents them from
// doing their work. The [Monitor] has the chunk servers probe each other and the metadata servers, and
// package verdict judges the results.
//
// A verdict is soft state, which a new leader derives again. It moves work away from a server, but the server stays
// up, and none of its shards is marked lost or rebuilt. A leader whose own link is faulty resigns.
package links
