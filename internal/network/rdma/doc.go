// Package rdma carries a data connection over RoCE or InfiniBand.
//
// A connection begins on TCP, where TLS authenticates it and the first hello says that both ends can
// negotiate. [Host.Offer] and [Host.Answer] then exchange queue pairs and test the path. If that works,
// the byte stream continues on a [Conn], beneath the same TLS session. If not, it continues on TCP, and
// both ends know the [Fallback].
//
// The TCP connection stays open and idle. When it ends, the peer learns immediately that this process has closed the
// connection or died, which a queue pair would not reveal.
//
// Data is copied once at each end, through buffers that belong to the connection. The adapter never
// accesses a caller's memory, so a canceled read returns its buffer at once, whatever arrives later.
//
// Package flow has the credits and buffers, package verbs the adapter, and package rdmatest an adapter in memory.
package rdma
