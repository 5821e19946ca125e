// Package wire is an implementation detail of Drossel: it decodes the binary formats in which nodes
// exchange messages and buckets, and store buckets on disk.
//
// It provides the primitives that these formats share: varints as in encoding/binary, big-endian
// words, length-prefixed fields, counts that are bounded by the remaining input, and instants
// relative to now. A package with its own format embeds a [Reader] in a type that decodes it, and
// encodes with append and encoding/binary. Package wire does not define any format itself.
package wire
