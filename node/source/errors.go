package source

import "errors"

var (
	// ErrConfig is wrapped if the configuration of a source is invalid. The message names every
	// invalid field.
	ErrConfig = errors.New("invalid policy source")
	// ErrUnreachable is wrapped if a server cannot be reached, or gives no usable response.
	ErrUnreachable = errors.New("unreachable")
	// ErrRefused is wrapped if a server refuses the read, for example because of a wrong password
	// or an access token without permission.
	ErrRefused = errors.New("refused")
	// ErrMissing is wrapped if there is no such file or key.
	ErrMissing = errors.New("missing")
	// ErrUnreadable is wrapped if a file exists but cannot be read.
	ErrUnreadable = errors.New("unreadable")
	// ErrTooLarge is wrapped if a text is longer than policy.MaxTextBytes.
	ErrTooLarge = errors.New("too large")
)

// errorKinds are the errors that a Reporter distinguishes.
var errorKinds = []error{ErrUnreachable, ErrRefused, ErrMissing, ErrUnreadable, ErrTooLarge}

// errOther is the kind of an error that wraps none of errorKinds.
var errOther = errors.New("other")

func kindOf(err error) error {
	for _, k := range errorKinds {
		if errors.Is(err, k) {
			return k
		}
	}
	return errOther
}
