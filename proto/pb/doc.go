// Package pb holds the generated protobuf messages and gRPC services of the control plane, and the conversion
// between typed errors and gRPC statuses. `make generate` produces the generated code.
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
package pb
