// Package lineage merges two stored entries of one key, and records in each entry what that needs.
//
// An entry's origin is the number of the write that created it from nothing. Later writes inherit it, also
// through a tombstone. Of two versions with one origin, the later has seen the earlier, and replaces it.
// Versions with different origins were created independently, for example by nodes on empty disks, and are
// combined.
//
// Combining unites top-ups by payment ID, so a payment counts twice, or is lost, only if one side has
// forgotten its IDs. A revocation on either side stays, unless the API key is assigned again a week
// after it. Of other fields, the later version changes those that it has set. Two copies from one
// backup have one origin, so the later wins, except for top-ups. If a backup is imported into a
// directory of its own cluster, the larger usage counts.
//
// A combined entry keeps the versions that it was made of, so that the result does not depend on the order in
// which disks return. The next write drops them, and inherits all their origins.
//
// An entry without a record has the origin 0. That is true of all entries from before cluster version 4. A
// tombstone without a record is an erasure: no earlier version of any origin survives it.
//
// All functions are pure. The caller knows the kinds of entries, and supplies the function that combines texts.
package lineage
