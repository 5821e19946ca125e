// Package quiet decides whether a node lets its cluster become quiet. A quiet cluster uses less CPU, but leaves
// the keys of a crashed owner to fallbacks for about 3 s.
//
// The package does not extend a lease or detect events: package ownership does.
package quiet
