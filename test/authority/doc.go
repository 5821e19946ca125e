// Package authority is a certificate authority for tests. It stands in for a user's own CA.
//
// Only tests import it. It does not know how nodes use certificates.
package authority
