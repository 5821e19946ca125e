// Package webhook delivers threshold notifications: the events that a quota with notify causes when a
// key has used a given share of it.
//
//	sender, err := webhook.Open(webhook.Config{Dir: dir, URL: url, Secrets: secret})
//	...
//	n, err := node.New(node.Config{Policies: policies, Webhook: sender})
//
// Close the Sender after the node. Each [Event] waits in a spool on disk until the receiver has accepted
// it, and is posted with a signature according to Standard Webhooks 1.0.0
// (https://www.standardwebhooks.com). cmd/drossel/docs/guides/notifications.md is the manual.
//
// After an error with Retry-After, all events wait. Otherwise the status of an answer decides what
// happens to its event. Redirects are not followed.
//
//	2xx            delivered
//	400, 413, 422  set aside if the receiver accepts others, and otherwise retried
//	403, 409, 500  retried after others, and set aside after ten failures while others were accepted
//	410            the Sender pauses for an hour
//	other or none  retried after others without end, with a backoff of up to a minute
//
// A node that is killed after answering a request sends the event after its restart, unless another
// node has done so. After a power loss within a second of the request, the key's next request causes
// the event. Waiting events are lost with the directory, or if the node is removed while the receiver
// is down. Once the spool is full, further keys wait in the node's watch list of 262,144 keys, and
// beyond that for their next request. No request is denied.
//
// The package does not decide when a threshold is reached: the node does.
package webhook
