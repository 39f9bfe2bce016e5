// Package chart lays out time series for drawing as SVG. It computes paths, ticks and labels,
// and writes no markup. A chart has at most [Columns] points per line, however many samples
// it is given.
package chart
