// Package drosselv1 contains the generated messages, clients and servers of the native gRPC API.
//
// All files except this one and generate.go are generated from the .proto files. The package does not
// decide, validate or convert anything. Package api implements the services.
package drosselv1
