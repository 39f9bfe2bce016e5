// Package console serves a cell's read-only web console.
//
// Pages are rendered on the server from the state that package watch keeps, with html/template
// and inline SVG. They work without JavaScript; a small script refreshes them in place. Each page has
// a function that prepares its view, and a template of the same name.
//
// Invariants:
//
//   - I1: no request changes the cell. Only GET and HEAD are served.
//   - I2: text from the cell reaches a page only through html/template's escaping, and the
//     Content-Security-Policy allows no inline script or style.
//   - I3: beyond loopback the console needs both TLS and a password. Without a password it
//     answers only to loopback host names, which defeats DNS rebinding.
//   - I4: every list is paged or capped, so the size of a page does not grow with the cell.
package console
