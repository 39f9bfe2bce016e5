// Package kio submits direct I/O to the kernel without a thread for each request.
//
// A Queue is completion-based: it submits batches through io_uring or Linux AIO and invokes each
// operation's callback. A Waiter is for callers that block until their own transfer is done.
//
// Invariants:
//
//	I1  Each submitted Op is completed exactly once.
//	I2  No call that may wait for a device is hidden from the Go scheduler. io_uring_enter and
//	    io_submit are such calls even with RWF_NOWAIT, because the file system may have to read
//	    an extent tree first. A hidden wait would stop every goroutine at the next garbage
//	    collection.
//	I3  Queue.Submit never waits for a device, so a stalled drive holds up only its own Queue. A
//	    caller of Queue.SubmitInline that does wait is replaced by a new goroutine.
//	I4  A Queue or Waiter that stays idle has no goroutine. The garbage collector releases its
//	    kernel resources.
package kio
