// Package iotrace reads I/O traces: strake's own, fio's iologs of versions 2 and 3, and the
// default output of blkparse. [Read] detects the format and the compression, and turns each
// request into a [Record].
//
// It streams: memory does not grow with the number of requests. A truncated trace is read as far as it
// goes, with a warning. Anything else that it cannot read is an error that names the line or the record.
package iotrace
