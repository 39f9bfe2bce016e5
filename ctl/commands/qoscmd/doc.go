// Package qoscmd implements the quality-of-service commands: classes, reservations,
// calibration, and the rates and latencies that each class gets.
package qoscmd
