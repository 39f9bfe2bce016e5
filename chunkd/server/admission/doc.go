// Package admission allocates the resources that a request needs before it reaches a device's scheduler: a
// connection, memory and a lookup worker. Its one rule is that no class or tenant can exhaust any of them, so that
// a request waits for another class only in the scheduler.
//
// It knows nothing of weights, reservations or limits. A second scheduler in front of the first
// would spoil the guarantees of both. It only makes sure that every flow with pending requests has some of
// them in the scheduler, and that the connections of one flow are served round-robin.
//
// [Memory] and [Workers] belong to one device, so a hung drive holds up nothing else.
// [Connections] belongs to a server.
//
// Invariants:
//
//	I1  A request that waits in a Memory holds no buffer, data file or place in the scheduler.
//	I2  A Memory grants at most its size, plus one request for each class.
//	I3  A class that holds no bytes in a Memory never waits for that Memory.
//	I4  No request waits while it could be admitted.
//
// Each type is safe for concurrent use. It has one mutex, which is not held during a callback.
package admission
