// Package clock provides a monotonic clock that includes time spent in suspension, and helpers for
// periodic work.
//
// A node has two clocks, and sends other nodes only durations, never their instants. The decision
// clock gives the instant at which a bucket or a lease is evaluated. It is a [Machine] unless
// node.Config.Clock is set, as in a replay of a log. The timer clock is for deadlines, retries and
// maintenance, and is always a Machine.
//
// Fixed and calendar windows need Unix time. A Machine does not follow the wall clock: once a second,
// the node passes its offset ([Machine.Ahead]) to the tables. So setting the wall clock only moves
// window boundaries. The instants of a configured clock are taken as Unix time.
//
// Waking a process costs more than most periodic work, so all jobs of an idle node share one wake-up,
// on the second of the wall clock. Only gossip, which cannot rest, and the writer of a disk run in
// between. node/JOBS.md explains when to use [Poll], [PollWhile] and [WatchWhile]. [Await] waits for
// a condition, and [JitteredBackoff] spaces retries.
package clock
