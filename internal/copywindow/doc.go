// Package copywindow decides how many pieces a bulk copy, such as an archive or an import, has in flight.
// The number grows with the cores, and the memory for that comes from the process's budget.
package copywindow
