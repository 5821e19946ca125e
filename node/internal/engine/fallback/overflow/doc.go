// Package overflow limits the keys for which the bucket table has no memory.
//
// The table rejects new keys so that it does not lose usage. A Cache does the opposite: it accepts
// every new key, and evicts the least recently used. It is a segmented LRU, in which new keys evict
// only keys that were seen once. So a flood of new keys does not reset a key that is in regular
// use.
package overflow
