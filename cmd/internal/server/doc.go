// Package server runs a Drossel node as a daemon. It is what drossel serve runs and what drossel
// doctor serve examines.
//
// The package owns the server's flags ([Options]) and everything around the node:
//
//   - the gRPC, HTTP, admin, Redis and LLM proxy listeners, with their TLS and access control;
//   - each caller's fair share of connections and concurrent checks;
//   - the data directory, the policy source, the usage sink and the Redis client for strict limits;
//   - the order in which these start and stop ([Options.Run]).
//
// It also exports the HTTP responses that it defines itself, so that commands can decode them.
//
// It does not decide requests (package node does), implement protocols (the packages under
// transport do), or define commands and read configuration files (cmd/drossel and
// cmd/internal/command do).
package server
