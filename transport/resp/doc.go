// Package resp implements the Redis listener, which lets services that rate limit through Redis
// switch to Drossel by changing an address.
//
// It recognizes the Lua scripts of rate limiter libraries by their SHA1, translates each call into
// a counter operation of package cell, and replies as the script would. The manual is
// cmd/drossel/docs/reference/redis-listener.md, and DESIGN.md explains the design. A command passes
// through the files in this order:
//
//	server.go, conn.go                    connections, size limits and timeouts
//	session.go, commands.go, args.go      pipelines, transactions and dispatch
//	handshake.go, cluster.go              commands that clients send when they connect
//	keycommands.go                        GET, INCR, DEL and similar commands
//	eval.go, scripts.go                   recognizing scripts
//	counters.go, buckets.go, windows.go   the scripts' implementations
//	writer.go                             encoding replies
//
// The package does not run Lua, and stores no counters itself.
package resp
