// Package sim runs a whole cluster in one process and in virtual time, and checks every admission
// against an oracle. It consists of tests and their harness.
//
// The nodes are real. The network is transport/peer/mem, with a tap that sees every frame and injects
// faults: delays, partitions, broken connections, and lease messages that are lost, duplicated or
// late. Clocks drift and stop. All random choices derive from one seed:
//
//	go test ./test/sim -run TestRandom              20 seeds, or 5 with -race
//	go test ./test/sim -run TestRandom -seeds 1000  more seeds
//	go test ./test/sim -run TestRandom -seed 17 -v  one seed, with a log of its events
//
// The oracle keeps a reference bucket for each limit of each key, and charges it with all
// admissions in their true order, by the clock of the key's owner. The bucket may go negative: its
// lowest level is the worst over-admission in any interval.
//
// The prefix of a file names its topic:
//
//	harness_     clusters, fleets, disks, faults and oracles; their own tests, and the mutants
//	accounting_  what is admitted and charged: usage, reservations, refunds, queues, slots
//	leases_      decisions without the owner: leases, allowances and cached denials
//	recovery_    usage after crashes, restarts, network partitions, disk failures and restores
//	membership_  founding, joining, leaving, rollouts, zones and cluster versions
//	settings_    overrides, API keys and customers under faults
//	large_       hundreds of instances, non-voting members, and measurements at scale
//
// A plain go test runs the quickest tests, and a few longer ones of each topic. The others call
// machine.Sweep or machine.Heavy.
//
// The package does not control the order in which goroutines run within one instant. A seed
// therefore reproduces the faults and the load, but not always the interleaving, so run a new or
// changed test with -count=100. Real sockets and processes are tested in test/e2e.
package sim
