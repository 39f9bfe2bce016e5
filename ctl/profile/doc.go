// Package profile describes the workload in an I/O trace and recommends settings for it.
//
// An [Analyzer] takes the requests in the order in which they started, in bounded memory, and produces a
// [Profile], which renders as text, JSON, an HTML page or a fio job. The package does no I/O, and the same
// requests always give the same bytes.
package profile
