// Package e2e tests the drossel command as users run it: the built binary in real processes, with
// its flags, files, exit codes and output. It also tests what a cluster answers over HTTP and gRPC
// while members join, leave, crash, pause and are partitioned, and compares the admitted requests
// with the guarantees.
//
// The prefix of a file names its topic:
//
//	harness_     shared helpers: processes, the HTTP client, load, releases, Redis, gateways
//	daemon_      commands, flags, listeners, access control, monitoring and the dashboard
//	cluster_     forming, scaling and operating a cluster; its background jobs; embedded fleets
//	faults_      crashes, pauses, network partitions, full disks, Redis outages, and the soak
//	billing_     usage events, credits, notifications, and large numbers of customers
//	compat_      released versions: their nodes, data, clients and output; upgrades and rollbacks
//	clients_     Go, Node.js, Python and third-party clients; middleware; outgoing calls
//	gateways_    Envoy, nginx and other gateways with the shipped configurations
//	llm_         the proxy for language models, with SDKs and coding agents
//	manual_      the commands, policies and programs of the README, the manual and the examples
//
// The binary is built once per run, with the race detector if the tests use it, and once more
// without it for tests that need nodes at full speed. Tests that need released versions build them
// from git's history. Every process listens on free ports and is stopped through its own handle.
// Network namespaces stand in for separate machines; they require root, and the tests that need
// them are skipped otherwise.
//
// A plain go test runs about ten smoke tests. The others call machine.Sweep or machine.Heavy. Tests
// are parallel unless they measure, depend on timing, or change the environment.
//
// Tests wait for conditions. They print durations, and assert at most that a duration is within ten
// times its expected value. The flags -hot and -long change the length of some tests. With -soak,
// which test/soak passes, faults are injected one after another for the given time.
//
// The package does not test other packages in isolation, and nothing imports it.
package e2e
