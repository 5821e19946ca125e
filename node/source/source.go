package source

import "context"

// Found is a policy text as read from its source.
type Found struct {
	// Name identifies the source in messages: the name of a file, "etcd key /drossel/policies", or
	// "consul key drossel/policies".
	Name string
	// Text is at most policy.MaxTextBytes long. It is shared, and must not be modified.
	Text []byte
	// Revision rises with each change: it is a file's modification time in Unix milliseconds, a
	// key's ModRevision in etcd, or its ModifyIndex in Consul. It falls if a file's time is set
	// back, or the store is restored from a backup. While running nodes have different texts, the
	// limits of the highest revision apply.
	Revision uint64
}

// A Source provides the text of the policies.
type Source interface {
	// Watch reports the current text and then every change, until ctx is done. It always returns
	// nil.
	//
	// found is called with each new text, never with the same text twice in a row. failed is called
	// once when an error begins, and not for each retry. The error wraps one of this package's, and
	// says what to do. Meanwhile the previous text remains valid. When the error ends, found is
	// called if the text has changed, and failed(nil) otherwise.
	//
	// Both functions are called synchronously by the goroutine that called Watch. Any goroutine
	// that Watch starts has ended when it returns. Watch may be called repeatedly and concurrently.
	Watch(ctx context.Context, found func(Found), failed func(error)) error
}
