// Package flow is the credit and buffer accounting of one RDMA connection. It is a pure core: it
// does no I/O, and its caller posts the work that it asks for and reports the completions.
//
// Each end has [Slots] send buffers and [Receives] receive buffers of [SlotSize] bytes. A message
// with data costs a credit, which the receiver returns once its reader has emptied the buffer and
// the buffer is posted again. Credits travel as the immediate data of any message, or in an empty
// message, an update, when [Batch] of them are due and there is no data to send.
//
// An update costs no credit, but it uses a receive buffer. Each returns at least Batch of the
// peer's Slots credits, so at most Slots/Batch can be waiting, and that many more buffers are
// posted. A message therefore always finds a buffer, even if the receiving process is stopped.
package flow
