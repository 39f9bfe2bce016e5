// Package dialoptions holds the settings of a client that only strake's own commands and tests can make.
// A client.Config carries them as a private field (see package privatefield).
package dialoptions

import "log/slog"

// Options are the private settings of a client. Zero fields select the defaults.
type Options struct {
	// MismatchLog lets a command that sets no Logger log wrong blocks.
	MismatchLog *slog.Logger
	// Processors is the number of processors of a modelled machine. The default is GOMAXPROCS.
	Processors int
}
