// Package bufpool keeps large pieces of memory for reuse, for as long as they are in
// use.
//
// A sync.Pool is emptied by the garbage collector. In a process that holds little
// and moves much, as a chunk server does, that is many times a second, and each
// large buffer that is made anew costs more than what is done with it: its zeroing,
// the pages that the kernel has to find, and the next collection. A List keeps what
// it is given until nobody has wanted it for a while.
package bufpool
