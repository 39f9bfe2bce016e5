// Package retention decides which snapshots and archives a policy may remove. The metadata leader uses it when a volume
// changes policies, and package client/archive when it previews or applies one. It is pure.
package retention
