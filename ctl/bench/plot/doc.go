// Package plot draws bar charts, line charts and latency distributions as SVG, for pages that
// have no scripts or assets. It escapes all text. The same input always gives the same bytes.
//
// It draws the figures of benchmark reports, whose axes are categories or decimal numbers. The
// console's live charts have axes of time and of binary sizes, and are laid out by console/chart.
package plot
