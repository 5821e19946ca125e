// Package interceptor limits a gRPC server.
//
// Each call is checked before its handler sees it, by a policy that is named, on a key: the caller's address, unless the Options say what else;
// or by all policies that match what is known about it; a stream when it opens, and if wanted again for every message that it receives. What a pacer admits later waits for its turn. A
// denial is RESOURCE_EXHAUSTED with RetryInfo, which well-behaved clients wait by, and QuotaFailure, which names the limit. How the limit
// stands goes into the header of a response, or the trailer of an error.
//
// It does not decide anything: it asks a Checker, such as a node, and says what that said. It does not know who calls either: take a key
// that somebody has checked.
package interceptor
