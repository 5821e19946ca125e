// Package openapi serves the OpenAPI 3.1 description of the HTTP API.
//
// The file openapi.json is generated. Its sources are operations.yaml, schemas.yaml, the Go types of
// the responses, and the roles of the routes. After changing one of them, run
//
//	go generate ./cmd/internal/openapi
//
// TestOpenAPI in cmd/internal/server validates the requests and responses of a running node against
// the result. This package does not validate anything at run time.
package openapi
