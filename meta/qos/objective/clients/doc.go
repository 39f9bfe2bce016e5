// Package clients sums, on the metadata leader, how many of the applications' calls met their latency objectives.
// Sessions report those counts when they are renewed and closed. The sums are only shown: enforcement does not use
// them, because they include waits that slowing another class cannot shorten. They are kept in memory, so a new
// leader starts with none.
package clients
