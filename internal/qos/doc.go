// Package qos holds the quality-of-service definitions that the metadata service, the chunk servers and the command
// share: what a class is, which classes are built in, which values are valid, and how a cell-wide rate is divided among
// the devices. It also has the token bucket of rate limits, and a histogram of latencies. It is pure.
//
// A class's reservation and limit are cell-wide. The limit applies to each tenant's work in the class, and the
// reservation to all work in the class. The weight and the latency target apply on each device. Device schedulers
// (chunkd/sched/mclock) also use Params, with the device's share of the rates.
package qos
