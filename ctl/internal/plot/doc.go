// Package plot draws bar charts, line charts and latency distributions as SVG, for pages that
// have no scripts or assets. It escapes all text. The same input always gives the same bytes.
package plot
