package ownership

// Roster says who the members of a cluster were when a node was one of them last. The zero Roster is that of a node that never was.
type Roster struct {
	Members []string `json:"members"` // this node among them
	// Left says that the node has left them since: nobody waits for it to be back.
	Left bool `json:"left,omitempty"`
	// Lost says up to which incarnation it had confirmed the loss of other members.
	Lost map[string]uint64 `json:"lost,omitempty"`
	// Apart is Machine.Apart.
	Apart []string `json:"apart,omitempty"`
	// Zones has the availability zones of those members that have one.
	Zones Zones `json:"zones,omitempty"`
}
