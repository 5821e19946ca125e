package openapi

import (
	_ "embed"
	"net/http"
)

//go:generate go test -run TestGenerated -update

//go:embed openapi.json
var document []byte

// Serve responds with the description.
func Serve(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	_, _ = w.Write(document) // fails only if the client has disconnected
}
