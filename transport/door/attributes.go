package door

import "fmt"

// MaxAttributes is the maximum number of attributes in a check. A typical request has a few dozen
// headers. Their length is limited only by the size of the call.
const MaxAttributes = 1000

// Bounded returns an error if there are more than MaxAttributes attributes.
func Bounded(attributes map[string]string) error {
	if len(attributes) > MaxAttributes {
		return fmt.Errorf("%d attributes, want at most %d: send only those that policies use",
			len(attributes), MaxAttributes)
	}
	return nil
}
