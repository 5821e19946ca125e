// Package page serves the dashboard at /ui/. It shows people on call why a customer was denied,
// which limits are exhausted, and whether the cluster is healthy.
//
// The dashboard does not change anything, and loads nothing from other hosts. Its sources are in
// the directory files, and need no build step. They call the routes under /ui/api/, which may
// change in any release.
//
// cmd/drossel/docs/guides/monitoring.md describes the views. Their figures are computed as follows:
//
//   - Each request counts once. The view of a policy has those that it admitted, and those that its
//     own limits denied. Each node keeps a history of its 200 busiest policies and limits.
//   - A key is exhausted if it is being denied, or has at most 1% left. Keys of strict limits appear
//     only when they are denied. While somebody is watching, each node scans 40,000 buckets a second,
//     so with a million the bars are 25 s old. One node polls the others once a second, and less
//     often above 45 nodes.
//   - For errors and hot keys, each node tracks 512 keys a column, and reports the top 15. Hot keys
//     are estimated from one forwarded check in 64, and appear from 1,000 checks. A call has failed
//     if its reservation ends as failed, which the LLM proxy reports, and a middleware whose request
//     holds a slot.
//   - A listed key is marked while its owner reports a ban; with a strict policy, only while it keeps
//     trying. Blocked addresses are listed with the limit "a block".
//   - A lost node is ruled out as the cause of denials only if every partition has an owner, no
//     fallback has denied for a minute, and the share of denials has not risen by half since the
//     loss.
//
// Customers' names stay out of URLs. A search sends its text in a request body, and the tab stores
// only the latest results. The views of usage and customers load on demand, under a random handle
// that only the tab can resolve. "Hide keys" masks names in the browser.
package page
