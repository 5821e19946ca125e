// Package storedid binds the IDs of objects that a model provider stores to the tenant who created them.
//
// All tenants share one provider account, so the provider serves an object to whoever names it. The
// LLM proxy therefore seals each ID in a response, and opens it again in a request. A sealed ID is
// encrypted, not only signed: tenants never see the provider's ID, so removing the seal gains nothing.
// Nothing is stored, and every node with the same key opens the same IDs.
//
//	seal.go      the format of a sealed ID
//	fields.go    where the providers' APIs have IDs
//	rewriter.go  replaces those fields in JSON and in server-sent events
//	exchange.go  decides which IDs a request may use, and seals those of its response
//	inline.go    recognizes values that look like references, but reach nothing stored
//	files.go     recognizes the paths of a tenant's generated files
//	response.go  applies that to the body of an http.Response
//
// It does not authenticate tenants, or decide which routes they may use.
package storedid
