// Package readahead decides what to fetch of a volume or a file before it is asked for. It is pure: it
// gets each read and the time, and returns the range to fetch. Its callers fetch and keep the bytes.
//
// # Streams
//
// A stream is a series of reads that each begin where the previous one ended, or nearly so when several goroutines read
// concurrently. The Detector remembers the last few positions where a stream could continue. Random reads push each
// other out of that list, and never become a stream. The number of reads that make a stream depends on the class; see
// [StartOf].
//
// # The ordinary window
//
// The window doubles each time the stream has consumed half of it, up to two rows of the volume's geometry. It is not
// used for reads of a whole row or more, nor while the caller has half of it in flight.
//
// # The wide window
//
// A long stream tries windows of up to [Widest], and keeps one only if that raises its rate; see growth.
// Data that is still in the window when the reader stops is wasted. A stream that began in the middle may
// read only a slice, so its window is at most a sixteenth of what it has read. A stream that began at the
// start probably reads to the end, so its window may be up to twice what it has read. Slices usually have
// the same length, so a wide window also stops where its stream would become longer than an earlier stream,
// until the reader passes that point.
//
// A throttled stream does not try larger windows. Its rate follows its ceiling, so a trial would seem to
// succeed whenever the ceiling rises. Also, the memory and the bursts of a wide window would delay the
// class that the ceiling protects.
//
// A stream over scattered blocks does not try them either. Each of its reads already reaches many servers, and
// a wide window would put tens of thousands of small reads into the drives' queues, ahead of everything else.
//
// When many clients compete for a server (a crowd), wasted read-ahead takes bandwidth from other readers.
// The ordinary window then has the same bounds as a wide one, and a short slice gets no read-ahead. A long
// stream keeps its window: it wastes little, and nodes that load one model together need wide windows to
// reach the servers that are not crowded.
//
// # Invariants
//
//	I1  A fetched range begins at or after the end of the read that caused it, and no block is
//	    returned twice while its stream goes on.
//	I2  A stream's reader is never more than its largest window behind what was returned.
//	I3  Nothing is allocated.
//	I4  A wide range is no larger than the memory that the caller has offered.
//	I5  No window reaches past the place where another stream began, before its reader does.
//	I6  A wide window does not grow while its stream is throttled or scattered.
//	I7  In a crowd, an ordinary window is no larger than a wide one may become.
//	I8  A pause of [Idle] ends a window, but waiting for the window's own data is no pause.
package readahead
