// Package denycache repeats an owner's denials of a key that keeps exceeding its limit, so that a flood
// is denied at the node that it reaches.
//
// It covers what a deny lease cannot describe: sliding windows, pacers, limits with different costs, and
// requests with several keys. The owner takes no part in it, so a node cannot tell whether a denial was
// caused by tokens that are about to be released. It therefore repeats a denial for no longer than the
// key has been getting denials, and never beyond its RetryAfter or for more than a second. A refund or
// a settlement at this node restarts that time.
//
// The package does not admit anything, and its memory is fixed.
package denycache
