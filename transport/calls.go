package transport

import (
	"encoding/binary"
	"errors"
)

// Method names a call on the bulk stream.
type Method uint8

// The calls there are. The first two have no body, and their replies are JSON. Bodies and replies of the others are
// bytes that only the two nodes understand.
const (
	// AskStatus asks a node for what it knows of itself and the cluster.
	AskStatus Method = 1
	// AskLeases asks a node for what it lends and what it was lent.
	AskLeases Method = 2
	// PutGroups puts groups of a partition at the node that is called.
	PutGroups Method = 3
	// GetGroups asks a node for groups of a partition.
	GetGroups Method = 4
	// Forget names a member to be forgotten.
	Forget Method = 5
	// Settle carries bills to the node that decides for their partitions.
	Settle Method = 6
	// CompareEditions tells a node which edition of the policies another has, and asks for its own.
	CompareEditions Method = 7
	// GetEdition asks a node for its edition of the policies.
	GetEdition Method = 8
	// SetEntries carries entries of the limits store to the node that decides for their keys; its reply says of each which number counts
	// then.
	SetEntries Method = 9
	// GetEntries names keys; the reply has their entries.
	GetEntries Method = 10
	// GetSaved names partitions; the reply has what is on the disk of the node that is called of their groups.
	GetSaved Method = 11
	// ListEntries names a partition; the reply has those of its entries whose keys are known by name, with the names. Nodes of earlier versions
	// refuse it.
	ListEntries Method = 12
	// ShareTokens carries the hash of the tokens of callers that a node has, and some of them; so does its reply. Nodes of earlier versions refuse it.
	ShareTokens Method = 13
	// AskAudit asks a node for what was changed through it. Body and reply are JSON. Nodes of earlier versions refuse it.
	AskAudit Method = 14
	// ForgetKey has a node take a key out of its records of changes. Body and reply are JSON. Nodes of earlier versions refuse it.
	ForgetKey Method = 15
	// KeepAudit gives a node the records of changes of one that leaves, in JSON. Nodes of earlier versions refuse it.
	KeepAudit Method = 16
	// ForgetCounts has a node forget what was counted of some keys. Body and reply are JSON. Nodes of earlier versions refuse it.
	ForgetCounts Method = 17
	// PassReservation carries what a caller says of a reservation to the node whose leased tokens pay for it. Body and reply are JSON. Nodes of earlier versions refuse it.
	PassReservation Method = 18
	// AskDenials asks a node for a denial, or for who has used up a limit. Body and reply are JSON. Nodes of earlier versions refuse it.
	AskDenials Method = 19
	// AskReport asks a node for its part of an overview. Body and reply are JSON. Nodes of earlier versions refuse it.
	AskReport Method = 20
	// AskFacts asks a node to examine itself, or with the body "clock" for its time of day. The reply is JSON. Nodes of earlier versions refuse it.
	AskFacts Method = 21
	// ShareBreakers compares the breakers that were opened or closed by hand. Body and reply are JSON. Nodes of earlier versions refuse it.
	ShareBreakers Method = 22
	// PassLeases carries lease requests of clients to the owner of their keys. Body and reply are JSON. Nodes of earlier versions refuse it.
	PassLeases Method = 23
	// DeleteCells has a node delete the cells with a prefix. Body and reply are JSON. Nodes of earlier versions refuse it.
	DeleteCells Method = 24
	// AskRedisDoor asks a node for the address of its door for the Redis protocol, as text. Nodes of earlier versions refuse it.
	AskRedisDoor Method = 25
	// ShareVersion exchanges the cluster version. Body and reply are JSON. Nodes of earlier versions refuse it.
	ShareVersion Method = 26
	// EraseBucket asks the owner of one bucket to erase its usage. The body is JSON. It is sent only in a
	// finalized cluster.
	EraseBucket Method = 27
	// GetRemains asks a node for what it had of partitions before they were taken over. Body and reply are
	// JSON. Nodes of earlier versions refuse it.
	GetRemains Method = 28
	// MergeUsage carries usage that a takeover has missed to the partition's owner. Body and reply are JSON.
	// Nodes of earlier versions refuse it.
	MergeUsage Method = 29
	// AbandonState names a node whose state is no longer waited for. Body and reply are JSON. Nodes of earlier
	// versions refuse it.
	AbandonState Method = 30
	// AutomaticBreakers asks a node for the open breakers of the protected backends that it owns, or has it
	// close them. Body and reply are JSON. Older nodes refuse it.
	AutomaticBreakers Method = 31
	// GetOwnPolicies asks a node for the policies of its own source. The reply is JSON. Older nodes refuse it.
	GetOwnPolicies Method = 32
)

// Call is a request on the bulk stream.
type Call struct {
	// Number names the call on its stream; the reply carries it.
	Number uint64
	Method Method
	// Body is at most MaxCallBody.
	Body []byte
}

// Reply answers a Call, in as many frames as it takes: the last one has More unset.
type Reply struct {
	Number uint64
	// Failed says that Body is the text of an error.
	Failed bool
	More   bool
	Body   []byte
}

// MaxCallBody is how much a call carries: what is more takes several calls.
const MaxCallBody = MaxFrameBytes - 64

// MaxReplyBody is how much of a reply one frame carries.
const MaxReplyBody = MaxFrameBytes - 32

// MaxReplyBytes bounds a whole reply, of all its frames.
const MaxReplyBytes = 64 << 20

// ErrNotConnected is wrapped by the error of a call to a node that there is no connection to.
var ErrNotConnected = errors.New("not connected")

// AppendCall appends the frame to b. The body is at most MaxCallBody.
func AppendCall(b []byte, c Call) []byte {
	b = append(b, byte(typeCall), byte(c.Method))
	b = binary.AppendUvarint(b, c.Number)
	return appendBytes(b, c.Body)
}

// DecodeCall reads a call, whose body aliases the frame. The error wraps ErrFrame.
func DecodeCall(frame []byte) (Call, error) {
	r := open(frame, typeCall)
	c := Call{Method: Method(r.Byte()), Number: r.Uvarint(), Body: r.Field(MaxCallBody)}
	return c, r.End()
}

// AppendReply appends the frame to b. The body is at most MaxReplyBody.
func AppendReply(b []byte, p Reply) []byte {
	var flags byte
	if p.Failed {
		flags |= 1
	}
	if p.More {
		flags |= 2
	}
	b = append(b, byte(typeReply), flags)
	b = binary.AppendUvarint(b, p.Number)
	return appendBytes(b, p.Body)
}

// DecodeReply reads a reply, whose body aliases the frame. The error wraps ErrFrame.
func DecodeReply(frame []byte) (Reply, error) {
	r := open(frame, typeReply)
	flags := r.Byte()
	p := Reply{Failed: flags&1 != 0, More: flags&2 != 0, Number: r.Uvarint(), Body: r.Field(MaxReplyBody)}
	return p, r.End()
}
