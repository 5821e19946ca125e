package gossip

import "errors"

var (
	// ErrConfig is wrapped when a Config is invalid. The message names every invalid field.
	ErrConfig = errors.New("invalid gossip configuration")
	// ErrInUse is wrapped when another process listens on the bind address.
	ErrInUse = errors.New("gossip address is in use")
	// ErrRefused is wrapped when a seed closes the connection, as a node with a different label or
	// secret does.
	ErrRefused = errors.New("refused by the other node")
	// ErrParameters is wrapped when the other node has different ring parameters. The message names
	// both.
	ErrParameters = errors.New("ring parameters differ")
	// ErrClosed is wrapped by the errors of calls after Leave or Close.
	ErrClosed = errors.New("gossip is closed")
)
