// Package pb holds the generated protobuf messages and gRPC services of the control plane, and the conversion
// between typed errors and gRPC statuses. `make generate` produces the generated code.
package pb
