package cluster

import "github.com/drossel-dev/drossel/transport"

// The numbers of the calls that were added after release 0.4. Package transport has the earlier ones.
// The last release answers these with ErrUnknownCall.
const (
	// AskCustody requests what a node knows about the settings on its disk.
	AskCustody transport.Method = 80
	// SaveEntries makes a replica write the settings that it has received to its disk.
	SaveEntries transport.Method = 81
	// ProtectKey makes an owner whose table is full admit the key of a customer.
	ProtectKey transport.Method = 90
	// AnnounceHungDisk reports that the sender's disk does not answer.
	AnnounceHungDisk transport.Method = 91
	// ReportAllowances reports the tokens that the sender has admitted from allowances, and renews them.
	ReportAllowances transport.Method = 92
)
