// Package pb holds the generated protobuf messages and gRPC services of the control plane, and the conversion
// between typed errors and gRPC statuses. `make generate` produces the generated code.
//
// This package is frozen and not for users. Its released names are kept for compatibility, but new code
// belongs in an internal package.
package pb
