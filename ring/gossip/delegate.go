package gossip

import (
	"fmt"
	"log/slog"

	"github.com/hashicorp/memberlist"

	"github.com/drossel-dev/drossel/ring"
)

// delegate implements memberlist's callbacks. Most of them run under memberlist's lock, so calling
// back into memberlist would deadlock, and blocking would stop the node's gossip. They only record
// data and return.
type delegate struct {
	roster      *roster
	log         *asyncLog
	fingerprint string
	seeds       []string
	recipients  recipients
	traffic     traffic
}

var (
	_ memberlist.Delegate         = (*delegate)(nil)
	_ memberlist.EventDelegate    = (*delegate)(nil)
	_ memberlist.AliveDelegate    = (*delegate)(nil)
	_ memberlist.MergeDelegate    = (*delegate)(nil)
	_ memberlist.ConflictDelegate = (*delegate)(nil)
)

// NodeMeta returns this node's record. It ignores memberlist's size limit, which metaMax is below.
func (d *delegate) NodeMeta(int) []byte {
	return meta{member: d.roster.local(), fingerprint: d.fingerprint}.encode()
}

// NotifyAlive validates a single node before memberlist adds it, however memberlist learned of it.
func (d *delegate) NotifyAlive(node *memberlist.Node) error { return d.admit(node) }

// NotifyMerge validates all nodes of the other cluster during a join. It runs on both sides.
func (d *delegate) NotifyMerge(nodes []*memberlist.Node) error {
	for _, node := range nodes {
		if node.State == memberlist.StateDead || node.State == memberlist.StateLeft {
			continue
		}
		if err := d.admit(node); err != nil {
			return err
		}
	}
	return nil
}

// admit returns an error if a node's record is invalid or has different ring parameters.
func (d *delegate) admit(node *memberlist.Node) error {
	m, err := decodeMeta(node.Meta)
	if err != nil {
		return fmt.Errorf("node %q at %s: %w", node.Name, node.Address(), err)
	}
	if node.Name != processName(m.member) {
		return fmt.Errorf("%w: it describes process %q, but came from %q at %s",
			errMeta, processName(m.member), node.Name, node.Address())
	}
	if m.fingerprint != d.fingerprint {
		return fmt.Errorf("%w: node %q at %s has %q, this node %q has %q; start all nodes with the same parameters",
			ErrParameters, m.member.ID, node.Address(), m.fingerprint, d.roster.local().ID, d.fingerprint)
	}
	return nil
}

// NotifyJoin records a live node. NotifyAlive has already validated its record.
func (d *delegate) NotifyJoin(node *memberlist.Node) {
	m, err := decodeMeta(node.Meta)
	if err != nil {
		return
	}
	d.recipients.joined(node, m.member.ID)
	if d.roster.put(m.member) {
		d.logDuplicateID(d.roster.local(), m.member, node)
	}
	d.roster.setAddr(m.member, addressOf(node))
	d.traffic.spreadSoon()
}

// NotifyUpdate records a node whose record has changed.
func (d *delegate) NotifyUpdate(node *memberlist.Node) { d.NotifyJoin(node) }

// NotifyLeave removes a node that has left or was declared dead.
func (d *delegate) NotifyLeave(node *memberlist.Node) {
	if m, err := decodeMeta(node.Meta); err == nil {
		d.recipients.left(node)
		d.roster.drop(m.member)
		d.traffic.note(0) // a broadcast may have nobody left to wait for
		d.traffic.spreadSoon()
	}
}

// NotifyConflict logs two processes with the same ID and boot number at different addresses. The
// first one is kept.
func (d *delegate) NotifyConflict(existing, other *memberlist.Node) {
	if m, err := decodeMeta(existing.Meta); err == nil {
		d.logDuplicateID(m.member, m.member, other)
	}
}

func (d *delegate) logDuplicateID(existing, other ring.Member, node *memberlist.Node) {
	d.log.add(slog.LevelError,
		"two processes use one node id, and only the newer is a member; stop one, or give it another id",
		slog.String("id", existing.ID), slog.Uint64("boot", existing.Boot),
		slog.Uint64("other_boot", other.Boot), slog.String("other_address", node.Address()))
}

// LocalState returns this node's seeds, for Gossip.checkService at other nodes.
func (d *delegate) LocalState(bool) []byte { return encodeSeeds(d.seeds) }

// GetBroadcasts adds no message. Memberlist calls it for each packet to which it has attached its own.
func (d *delegate) GetBroadcasts(int, int) [][]byte {
	d.traffic.note(1)
	return nil
}

// The remaining methods of memberlist.Delegate are for user messages, which are unreliable and not
// used here.

func (d *delegate) NotifyMsg([]byte)              {}
func (d *delegate) MergeRemoteState([]byte, bool) {}
