// Package capacity estimates what a cell of given hardware can do: usable space, throughput,
// rebuild time, the probability of data loss, and the size of its metadata.
//
// It is arithmetic on a [Cell], and contacts nothing. ctl/capacity/README.md states the model and its
// assumptions. The tests check it against closed forms and a Monte Carlo run, and e2e/scale
// checks it against the real placement and reconciler. e2e/scaleout checks the rates of streams against the real client.
package capacity
