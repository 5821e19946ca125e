// Package topkeys finds the keys with the most events in the last five minutes, in bounded memory.
//
// A key is counted exactly while it has an entry. If there is no room, a new key replaces the one with the
// fewest events, with a probability that falls as that one's count rises. So a flood of one-off keys does
// not displace the frequent ones, and a count is never too high. The package does not know what the events
// are: package record does.
package topkeys
