package ownership

const (
	scenes     = "TestScenarios/"
	confirming = "	if now-m.startedAt <= withDrift(m.leaseTimeout()) || now <= m.listNewUntil {\n"
	elects     = "	need := m.list.QuorumSize()\n"
	moves      = "		c := Claim{Epoch{move.Claim.Term + 1, m.self.Incarnation}, m.self.ID} // rule 6\n"
	takesOver  = "	c := Claim{Epoch{max(t.term, own.Claim.Term) + 2, m.self.Incarnation}, m.self.ID} // rule 6\n"
	stops      = "		case !h.frozen && (m.isGone(now, h.to) || m.placed.owner(part) != h.to.ID):\n"
	merges     = "	return l.merge(other)\n"
	needs      = "		need := min(n-m.list.QuorumSize()+1, n-1)\n"
	listens    = "	if m.voter.isLost(who) { // rule 4\n		m.send(from, &Evicted{who.Incarnation})\n		return\n	}\n"
)

// mutants are the rules of DESIGN.md broken one by one.
var mutants = []mutant{
	// Authority.
	{"decision after authority ran out", scenes + "owner alone", []edit{
		{"lease_heartbeat.go", "b.sent+bucket.Instant(LeaseTimeout(q.members))", "b.sent+2*bucket.Instant(LeaseTimeout(q.members))"},
	}},
	{"authority from receipt", scenes + "owner alone", []edit{
		{"lease_heartbeat.go", "b.sent+bucket.Instant(LeaseTimeout(q.members))", "now+bucket.Instant(LeaseTimeout(q.members))"},
	}},
	{"authority without a quorum", scenes + "owner alone", []edit{
		{"lease_heartbeat.go", "size: len(a.ids)/2 + 1,", "size: len(a.ids) / 2,"},
	}},
	{"no epsilon", scenes + "owner alone", []edit{
		{"machine.go", "return bucket.Instant(d + d/1000*21)", "return bucket.Instant(d)"},
	}},
	{"an acknowledgement of another incarnation counts", "TestAckOfOldIncarnationIsIgnored", []edit{
		{"lease_heartbeat.go", "	if a.Incarnation != m.self.Incarnation {\n", "	if false {\n"},
		{"member_incarnation.go", "	m.beats = nil\n", ""},
	}},
	{"a heartbeat that names nothing", "TestAuthority", []edit{
		{"takeover.go", "	p.held = &holding{claim: c, since: now}\n", "	p.held = &holding{claim: c, since: now, open: true}\n	m.act(&Open{part, c})\n"},
	}},
	{"acknowledged under another list", "TestVoterNeedsSameList", []edit{
		{"lease_heartbeat.go", "	if hb.Digest != m.digest() { // rule 2\n		m.deferred[from] = hb\n		return\n	}\n", ""},
	}},
	{"what is refused is decided", "TestRefusedPartitionIsPaused", []edit{
		{"lease_heartbeat.go", "		m.pauseLagging()\n", ""},
	}},
	{"who is refused by a quorum goes on", "TestRefusedPartitionIsPaused", []edit{
		{"lease_heartbeat.go", "			if refusals > q.members-q.size {\n", "		if false {\n"},
	}},
	{"self-vote while quiet", "TestNoSelfVoteInRestartWait", []edit{
		{"lease_heartbeat.go", "	if !m.canVote(now) {\n		return\n	}\n	if refused", "	if refused"},
	}},
	{"no quiet after a return", "TestVoterAbstainsAfterRestart", []edit{
		{"lease_heartbeat.go", "	return m.restarted && ", "	return false && "},
	}},

	// What a voter must not contradict.
	{"lower epoch accepted", "TestVoterRefuses", []edit{
		{"lease_voter.go", "c.Less(g.claim) || ", ""},
	}},
	{"refused claims acknowledged", "TestVoterRefuses", []edit{
		{"lease_voter.go", "			refused = append(refused, PartitionClaim{n.Partition, g.claim})\n", ""},
	}},
	{"another claims while the heir has time", "TestVoterKeepsItsHeir", []edit{
		{"lease_voter.go", "heir.pending(now) && !isHeir &&", "false && !isHeir &&"},
	}},
	{"given to the next while another may decide", "TestVoterGrantsOneClaimAtATime", []edit{
		{"lease_voter.go", "now <= g.blockedUntil || ", ""},
	}},
	{"given to anybody while the list is new", "TestVoterWaitsWithANewList", []edit{
		{"lease_voter.go", "now <= listNewUntil && !n.Live && !g.handedOver", "false"},
	}},
	{"what has an owner is lost while the list is new", "TestVoterWaitsWithANewList", []edit{
		{"lease_voter.go", " && !n.Live && !g.handedOver", " && !g.handedOver"},
	}},
	{"what is handed over waits while the list is new", "TestVoterWaitsWithANewList", []edit{
		{"lease_voter.go", " && !n.Live && !g.handedOver", " && !n.Live"},
	}},
	{"who founds waits for nobody", "TestFoundsAtOnce", []edit{
		{"member_join.go", "	m.listNewUntil = now - 1 // there", "	// there"},
	}},
	{"handed over by anybody", "TestVoterGrantsOneClaimAtATime", []edit{
		{"lease_voter.go", " && old.Member() == from && old.Term+1 == c.Term", ""},
	}},
	{"handed over, and taken over in between", "TestVoterGrantsOneClaimAtATime", []edit{
		{"lease_voter.go", " && old.Term+1 == c.Term", ""},
	}},
	{"a late acknowledgement opens", "TestLateAckDoesNotOpenPartition", []edit{
		{"lease_heartbeat.go", " && h.authority.at() >= m.authority {", " {"},
	}},
	{"who hears nobody is heard", "TestDeafMemberLosesPartitions", []edit{
		{"lease_heartbeat.go", "deaf := hb.Deaf && !m.isDeaf(now)", "deaf := false"},
	}},
	{"those who are left do not hear each other", "TestDeafSurvivorsAcknowledgeEachOther", []edit{
		{"lease_heartbeat.go", "deaf := hb.Deaf && !m.isDeaf(now)", "deaf := hb.Deaf"},
	}},
	{"who learns late that it was there votes at once", "TestVoterLearnsOfRestartLate", []edit{
		{"member_join.go", "		m.restarted = true\n", ""},
	}},
	{"who has to wait is who was refused", "TestBlockedClaimIsNeitherOpenedNorRefused", []edit{
		{"lease_heartbeat.go", "if h.Claim.Member() == self {", "if false {"},
	}},
	{"who has to wait does not", "TestBlockedClaimIsNeitherOpenedNorRefused", []edit{
		{"lease_heartbeat.go", "-refusals-q.waiting[named.Partition] >=", "-refusals >="},
	}},
	{"what a member gave itself counts when it has given up", "TestVoterReleasesOwnGrant", []edit{
		{"machine.go", "	m.voter.release(part, m.self)\n", ""},
	}},
	{"who has been given something does not say by whom", "TestIncomingTransfer", []edit{
		{"placement_transfer.go", "p.held.from, p.lastMove.From = move.Claim.Member(), from", "p.lastMove.From = from"},
	}},
	{"a lower claim is learned", scenes + "chaos", []edit{
		{"machine.go", "		case h.claim.Less(c): // rule 6\n", "		default:\n"},
	}},
	{"a higher claim is not heeded", "TestHigherClaimDropsPartition", []edit{
		{"machine.go", "		case h.claim.Less(c): // rule 6\n", "		case false:\n"},
	}},
	{"acknowledgement after confirming", "TestVoterConfirms", []edit{
		{"lease_heartbeat.go", listens, ""},
		{"lease_heartbeat.go", "hb.Digest == m.digest() && !m.voter.isLost(who)", "hb.Digest == m.digest()"},
	}},
	{"confirmation by one who just acknowledged", "TestVoterConfirms", []edit{
		{"takeover_loss.go", "		if now <= v.acked[msg.Lost] {\n			return nil\n		}\n", ""},
	}},
	{"loss confirmed right after the start", "TestVoterConfirmsNothingAfterItsStart", []edit{
		{"takeover_loss.go", confirming, "	if now <= m.listNewUntil {\n"},
	}},
	{"loss confirmed right after a change of the list", "TestVoterConfirmsNothingAfterAChange", []edit{
		{"takeover_loss.go", confirming, "	if now-m.startedAt <= withDrift(m.leaseTimeout()) {\n"},
	}},
	{"heirs not remembered", "TestVoterKeepsItsHeir", []edit{
		{"takeover_loss.go", "		if !h.pending(now) {", "		if true {"},
	}},
	{"a partition that has another owner by now is given away", "TestVoterKeepsItsHeir", []edit{
		{"takeover_loss.go", "if !m.inRange(nominee.Partition) || m.hasNewerOwner(nominee) {", "if !m.inRange(nominee.Partition) {"},
	}},
	{"a member without its votes that votes", "TestVoterAbstainsAfterRestart", []edit{
		{"lease_heartbeat.go", "	return m.joined && m.recovered && !m.inRestartWait", "	return m.joined && !m.inRestartWait"},
	}},
	{"a member that remembers too early", scenes + "back without memory, on the other side", []edit{
		{"member_join.go", needs, "		need := 0 * n\n"},
	}},

	// Losses, and what comes of them.
	{"takeover without quorum", "TestHeirNeedsQuorum", []edit{
		{"takeover_loss.go", elects, "	need := 1\n"},
	}},
	{"confirmations kept across a change of the list", "TestListChangeVoidsConfirmations", []edit{
		{"member_join.go", "	clear(m.lossElections) // rule 5\n", ""},
		{"takeover_loss.go", "	if election == nil || election.digest != m.list.digest {\n", "	if election == nil {\n"},
		{"takeover_loss.go", " && election.digest == m.list.digest && msg.Digest == election.digest", ""},
	}},
	{"late confirmations counted", "TestHeirNeedsQuorum", []edit{
		{"takeover_loss.go", " && msg.Digest == election.digest", ""},
	}},
	{"loss confirmed under another list", "TestVoterConfirms", []edit{
		{"takeover_loss.go", "!m.changePending() && msg.Digest == m.list.digest", "!m.changePending()"},
		{"takeover_loss.go", " && msg.Digest == election.digest", ""},
	}},
	{"old replies counted", "TestHeirVotesExpire", []edit{
		{"takeover_loss.go", " && now-r.at <= m.pacing.timeout(claimTimeout) {\n			n++", " {\n			n++"},
	}},
	{"an heir that takes its time", "TestHeirIsTooLate", []edit{
		{"takeover.go", "		case now-t.since > m.pacing.timeout(claimTimeout):", "		case false:"},
	}},
	{"an heir that goes on by a lower claim", "TestHeirHoldsALowerClaim", []edit{
		{"takeover.go", "!p.held.frozen && p.held.claim.Term >= h.Term:", "!p.held.frozen:"},
	}},
	{"an heir that heeds what it has done", "TestHeirHoldsALowerClaim", []edit{
		{"takeover.go", "p.held.claim.Term >= h.Term", "p.held.claim.Term > h.Term"},
	}},
	{"a takeover that raises the term by one", "TestHeirHasACopy", []edit{
		{"takeover.go", takesOver, "	c := Claim{Epoch{max(t.term, own.Claim.Term) + 1, m.self.Incarnation}, m.self.ID}\n"},
	}},
	{"a takeover by its own term", scenes + "chaos", []edit{
		{"takeover_loss.go", "			term = max(term, r.heir.Term)\n", ""},
		{"takeover.go", takesOver, "	c := Claim{Epoch{own.Claim.Term + 2, m.self.Incarnation}, m.self.ID}\n"},
	}},
	{"a takeover without asking for copies", scenes + "heir hears late of the copies", []edit{
		{"takeover.go", "		case m.doneCollecting(now, part, t):\n", "		case true:\n"},
	}},
	{"an heir that waits only for whom it hears", "TestHeirTakesTheFreshest", []edit{
		{"takeover.go", "noCopy || id != t.lost.ID || m.hears(now, id)", "m.hears(now, id)"},
	}},
	{"a less fresh copy preferred", "TestHeirTakesTheFreshest", []edit{
		{"takeover.go", "own.Less(c.Copy) && c.fails", "c.Claim.Owner != \"\" && !own.Less(c.Copy) && c.fails"},
	}},
	{"copies of a lost owner accepted", "TestAcceptsOnlyFresherSnapshots", []edit{
		{"placement_replica.go", " || m.voter.isLost(s.Claim.Member())", ""},
	}},
	{"copies discarded too early", "TestElsewhereFlagNeedsConfirmedCopy", []edit{
		{"lease_heartbeat.go", "r.holder.ID != \"\" && m.currentMember(r.holder.ID) == r.holder", "true"},
		{"lease_heartbeat.go", "r.holder.ID == id || r.sentTo == id", "r.sentTo == id"},
	}},
	{"an older snapshot accepted", "TestAcceptsOnlyFresherSnapshots", []edit{
		{"placement_replica.go", "	return c.Less(Copy{s.Partition, s.Claim, s.Seq}) && ", "	return "},
	}},
	{"two that name different heirs for ever", "TestVoterSendsNewerClaims", []edit{
		{"takeover_loss.go", "		if (Claim{Epoch{nominee.Term, msg.Lost.Incarnation}, msg.Lost.ID}).Less(c) {\n", "		if m.hasNewerOwner(nominee) {\n"},
	}},
	{"nobody is the heir of the last one's former self", "TestLastMemberInheritsFromItsFormerIncarnation", []edit{
		{"takeover_loss.go", "	if owners == nil { // no other", "	if false { // no other"},
	}},
	{"what nobody is known to hold is left", "TestOwnerlessPartitionIsTakenOver", []edit{
		{"takeover_loss.go", "gone = m.isOwnerGone(now, who, orphans)", "gone = m.isOwnerGone(now, who, false)"},
	}},
	{"who is lost does not notice", "TestLostMemberRenewsIncarnation", []edit{
		{"member_incarnation.go", "	case now > m.authority || m.hasStuckClaim(now):\n", "	case false:\n"},
	}},
	{"who is lost for some has nothing any more", "TestLossConfirmedByMinorityKeepsPartitions", []edit{
		{"member_incarnation.go", "	case now > m.authority || m.hasStuckClaim(now):\n", "	case true:\n"},
	}},
	{"what is stuck stays", "TestLostMemberRenewsIncarnation", []edit{
		{"member_incarnation.go", " || m.hasStuckClaim(now):\n", ":\n"},
	}},
	{"who goes on does not say what it was", "TestLossConfirmedByMinorityKeepsPartitions", []edit{
		{"member_incarnation.go", "h.from = old\n", ""},
	}},
	{"who goes on has the copies of before", "TestRenewalWaitsForFrozenTransfer", []edit{
		{"member_incarnation.go", "h.replica = replica{}\n", ""},
	}},
	{"an heir that goes on is none", "TestRenewedHeirStaysHeir", []edit{
		{"lease_voter.go", "heir.Member.Incarnation <= who.Incarnation", "heir.Member.Incarnation == who.Incarnation"},
	}},
	{"who goes on leaves what it gives away", "TestRenewalWaitsForFrozenTransfer", []edit{
		{"member_incarnation.go", "	case m.hasFrozen(): // wait: only the incarnation that froze a transfer can complete it (rule 7)\n", ""},
	}},
	{"whose clock has stepped back climbs step by step", "TestIncarnationRisesAfterClockStepsBack", []edit{
		{"member_incarnation.go", "return max(m.list.Newest(m.self.ID), m.voter.lost[m.self.ID])", "return m.list.Newest(m.self.ID)"},
	}},
	{"who is there after all waits for its heir", "TestVoterKeepsItsHeir", []edit{
		{"lease_voter.go", " && !reincarnated\n", "\n"},
	}},
	{"who says that it was somebody takes from its heir", "TestVoterKeepsItsHeir", []edit{
		{"lease_voter.go", "reincarnated := n.Live && n.From.ID == who.ID", "reincarnated := n.From.ID == who.ID"},
	}},

	// Moves.
	{"a transfer without a higher term", "TestIncomingTransfer", []edit{
		{"placement_transfer.go", moves, "		c := Claim{Epoch{move.Claim.Term, m.self.Incarnation}, m.self.ID}\n"},
		{"placement_transfer.go", "p.known.Term >= c.Term", "p.known.Term > c.Term"},
	}},
	{"a frozen move aborted", "TestOnlyUnfrozenTransferIsCancelled", []edit{
		{"placement_transfer.go", stops, "		case m.isGone(now, h.to) || m.placed.owner(part) != h.to.ID:\n"},
		{"placement_transfer.go", "	h.to = Member{}\n	m.act(&Stop{part})\n", "	h.to, h.frozen, h.staged, h.open = Member{}, false, false, false\n	m.act(&Stop{part})\n"},
	}},
	{"a frozen partition is named", "TestOutgoingTransfer", []edit{
		{"lease_heartbeat.go", "h != nil && !h.frozen {\n			n :=", "h != nil {\n			n :="},
		{"lease_heartbeat.go", "if h == nil || h.frozen || h.claim.Term", "if h == nil || h.claim.Term"},
		{"lease_heartbeat.go", "	if !h.open && h.authority", "	if (!h.open || h.frozen) && h.authority"},
	}},
	{"a move to whoever asks", "TestOutgoingTransfer", []edit{
		{"placement_transfer.go", "m.placed.owner(part) == p.requester.ID && !m.isGone(now, p.requester)", "true"},
	}},
	{"what was given away is not kept", "TestOutgoingTransfer", []edit{
		{"placement_transfer.go", "	p.copy = Copy{part, h.claim, h.replica.seq + 1}\n", "	p.copy = Copy{}\n"},
	}},
	{"a target that dies is not taken over from", "TestLostTransferTargetIsDetected", []edit{
		{"takeover_loss.go", "h != nil && h.frozen && isGone(h.to)", "false && isGone(h.to)"},
	}},
	{"final messages said once", "TestTransferCommitIsRepeated", []edit{
		{"placement_transfer.go", "		case h.staged && now-h.commitSentAt", "		case h.staged && h.commitSentAt == 0 && now-h.commitSentAt"},
	}},
	{"an order is installed that is not the one staged", "TestIncomingTransfer", []edit{
		{"placement_transfer.go", "p.staged != move.Claim || ", ""},
	}},
	{"who leaves does not wait for its copies", "TestLeaveWaitsForReplicas", []edit{
		{"member_leave.go", "p.held != nil || p.soleCopy && m.liveCount > 1", "p.held != nil"},
	}},
	{"who leaves is off the list before it has handed over", scenes + "joins and leaves", []edit{
		{"member_leave.go", "	if m.holdsAny() {\n", "	if false {\n"},
	}},

	// The list.
	{"a member without its votes that promises", "TestVoterAbstainsAfterRestart", []edit{
		{"member_paxos.go", "	if !m.canVote(now) || !m.sameList(from, msg.Digest) {\n		return\n	}\n	// Rule 13", "	// Rule 13"},
	}},
	{"a member without its votes that accepts", "TestVoterAbstainsAfterRestart", []edit{
		{"member_paxos.go", "	if !m.canVote(now) || !m.sameList(from, msg.Digest) {\n		return\n	}\n	b :=", "	b :="},
	}},
	{"a promise forgotten", "TestAcceptorKeepsPromises", []edit{
		{"member_paxos.go", "		px.promised = b\n	}\n	m.send(from, &PaxosPromise", "	}\n	m.send(from, &PaxosPromise"},
	}},
	{"accepted whatever was promised", "TestAcceptorKeepsPromises", []edit{
		{"member_paxos.go", "	if b.Less(px.promised) {\n", "	if false {\n"},
	}},
	{"what was accepted is not told", "TestAcceptorKeepsPromises", []edit{
		{"member_paxos.go", "	m.send(from, &PaxosPromise{px.promised, px.accepted, m.list.digest})\n}\n\n// sameList", "	m.send(from, &PaxosPromise{px.promised, AcceptedChange{}, m.list.digest})\n}\n\n// sameList"},
	}},
	{"what was accepted is not proposed", "TestProposer", []edit{
		{"member_paxos.go", "		p.change = p.prior.Change\n", ""},
	}},
	{"proposed without quorum", "TestProposer", []edit{
		{"member_paxos.go", "	case len(p.votes) < m.list.QuorumSize():\n		return\n", ""},
	}},
	{"in place without quorum", "TestProposer", []edit{
		{"member_paxos.go", "	if len(p.votes) >= m.list.QuorumSize() {\n", "	if true {\n"},
	}},
	{"proposed though another was promised", "TestProposerYieldsToHigherBallot", []edit{
		{"member_paxos.go", "	if px.promised != p.ballot { // this", "	if false { // this"},
	}},
	{"a ballot that is not above those heard of", "TestProposerYieldsToHigherBallot", []edit{
		{"member_paxos.go", "	if px.promised.Less(higher) {\n", "	if false {\n"},
	}},
	{"what was accepted is left to its proposer", "TestAcceptorCompletesStalledChange", []edit{
		{"member_paxos.go", "		if now-px.acceptedAt > bucket.Instant(m.proposalBackoff()) {\n", "		if false {\n"},
	}},
	{"a list with two successors", "TestOneChangeAtATime", []edit{
		{"member_paxos.go", "; px.promised.Less(b) {", "; true {"},
		{"member_paxos.go", "	if b.Less(px.promised) {\n", "	if false {\n"},
		{"member_paxos.go", "	if px.promised != p.ballot { // this", "	if false { // this"},
		{"member_paxos.go", "		p.change = p.prior.Change\n", ""},
		{"member_paxos.go", "		if p.ballot.Less(msg.Promised) {\n", "		if false {\n"},
	}},
	{"who has accepted goes by the present list", "TestAcceptorKeepsPromises", []edit{
		{"member_paxos.go", "	if m.changePending() {\n		return m.paxos.next.digest\n	}\n", ""},
	}},
	{"a quorum of the next list is enough", "TestAuthorityNeedsJointQuorum", []edit{
		{"lease_heartbeat.go", "	all = append(all, b.members.quorum(self))\n", "	if b.next.ids == nil {\n		all = append(all, b.members.quorum(self))\n	}\n"},
	}},
	{"a quorum of the present list is enough", "TestAuthorityNeedsJointQuorum", []edit{
		{"lease_heartbeat.go", "	if b.next.ids != nil {\n", "	if false {\n"},
	}},
	{"a loss confirmed by who has accepted", "TestAcceptorKeepsPromises", []edit{
		{"takeover_loss.go", "!m.changePending() && ", ""},
	}},
	{"what was begun is not ended", "TestAcceptorCompletesStalledChange", []edit{
		{"member_paxos.go", "!msg.IsAccepted && px.accepted", "px.accepted"},
	}},
	{"what was accepted is forgotten with the restart", "TestRestartedMemberRecoversPaxosState", []edit{
		{"member_join.go", "			m.accept(now, msg.Accepted)\n", ""},
	}},
	{"who is heard is dropped", "TestVoterRemovesOnlySilentMembers", []edit{
		{"member_paxos.go", " && !m.hears(now, c.ID)", ""},
	}},
	{"who agrees that it is dropped itself", "TestVoterRemovesOnlySilentMembers", []edit{
		{"member_paxos.go", "c.ID != m.self.ID && !m.hears", "!m.hears"},
	}},
	{"who is heard again is dropped", "TestProposerCancelsRemovalOfHeardMember", []edit{
		{"member_paxos.go", "	case !m.allowsChange(now, m.self.ID, p.change):\n", "	case false:\n"},
	}},
	{"last write wins", "TestListMerges", []edit{
		{"member_list.go", merges, "	return other\n"},
	}},
	{"last write wins, as nodes see it", scenes + "changes of the list race", []edit{
		{"member_list.go", merges, "	return other\n"},
	}},
	{"tombstones kept for ever", "TestStateIsBoundedUnderChurn", []edit{
		{"member_list.go", "	if len(removed) <= maxRemovals {\n", "	if true {\n"},
	}},
	{"a removal forgotten", "TestListMerges", []edit{
		{"member_list.go", "		removed[id] = removal{max(old.incarnation, r.incarnation), max(old.stamp, r.stamp)}\n",
			"		removed[id] = removal{max(old.incarnation, r.incarnation), r.stamp}\n"},
	}},
	{"who was replaced goes on", "TestSupersededProcessStops", []edit{
		{"member_join.go", "	case m.recovered && m.list.added[m.self.ID] > m.self.Incarnation:\n", "	case false:\n"},
	}},
	{"who was dropped goes on", scenes + "forgotten, and back on the other side", []edit{
		{"member_join.go", "			m.renew(now, \"it was removed from the member list\")\n", "			m.joined = true\n"},
	}},

	// When all have ended.
	{"half of the members go on", "TestFullRestartResumesWithQuorum", []edit{
		{"recovery_roster.go", "2*back > len(ids)", "2*back >= len(ids)"},
	}},
	{"who was given up for lost is forgotten with the process", "TestConfirmedLossSurvivesRestart", []edit{
		{"machine.go", "	maps.Copy(m.voter.lost, cfg.Lost)\n", "	_ = maps.Copy[map[string]int, map[string]int]\n"},
	}},
	{"others found with who waits for its members", "TestNewNodeDoesNotFoundWithFormerMember", []edit{
		{"member_join.go", "	case m.list.Empty() && m.hasFormer(): // rule 9: NoList would let the sender found a second cluster\n		return\n", ""},
	}},
	{"who leaves leaves the dead behind", "TestRollingRestartWithDeadMember", []edit{
		{"member_leave.go", "	if len(silent) > 0 && 2*", "	if false && 2*"},
	}},
	{"who could not hand over has left", "TestLeaveWhileCutOffKeepsMembership", []edit{
		{"member_leave.go", "return id != m.self.ID && m.heard[id].state != Leaving", "return false"},
	}},
	{"who comes back is not told what it was", "TestIncarnationRisesAfterClockStepsBack", []edit{
		{"member_join.go", "last > 0 {", "false && last > 0 {"},
	}},

	// Founding.
	{"everybody founds", "TestLowestIDFoundsCluster", []edit{
		{"member_join.go", " || p.ID < m.self.ID {", " {"},
	}},
	{"who has met nobody founds", "TestIsolatedNodeDoesNotFound", []edit{
		{"member_join.go", "	return fresh > 0 && now", "	return now"},
	}},
	{"fewer than expected found", "TestFoundingWaitsForExpect", []edit{
		{"member_join.go", "return fresh+1+m.seat", "return fresh+2+m.seat"},
	}},
	{"who is alone permanently does not begin again", "TestJoinerFoundsAfterOnlyMemberIsRemoved", []edit{
		{"member_join.go", "		} else { // the last member has left\n", "		} else if false {\n"},
	}},

	// Placement, and what must not grow.
	{"placement that does not wait", "TestPlacementSettles", []edit{
		{"placement.go", "p.owners != nil && now-p.began < bucket.Instant(m.cfg.Settle)", "false"},
	}},
	{"who is lost stays remembered", "TestStateIsBoundedUnderChurn", []edit{
		{"member_join.go", "	maps.DeleteFunc(m.voter.lost, func(id string, _ uint64) bool { return id != \"\" && !m.list.Has(id) })\n", ""},
	}},
	{"who was acknowledged stays remembered", "TestStateIsBoundedUnderChurn", []edit{
		{"member_join.go", "	maps.DeleteFunc(m.voter.acked, func(_ Member, until bucket.Instant) bool { return until < now })\n", ""},
	}},
	{"timers stay remembered", "TestStateIsBoundedUnderChurn", []edit{
		{"member_join.go", "	maps.DeleteFunc(m.timers, func(_ timer, at bucket.Instant) bool { return at < now })\n", ""},
	}},

	// Recovery from a loss of quorum.
	{"who is left does not wait", scenes + "heals: two of five, then a third", []edit{
		{"recovery_lineage.go", "	return m.cfg.Heal - time", "	return m.cfg.Heal/2 - time"},
	}},
	{"each goes on by itself", scenes + "heals: two of five, then a third", []edit{
		{"recovery_lineage.go", "		case !h.quorumLost || h.lineage != m.list.lineage.digest() || id < m.self.ID:\n			// That member is still waiting, has already recovered, or is the one to start the\n			// lineage.\n			return\n", "		default:\n			l = l.With(Change{Member{id, h.incarnation}, true})\n"},
	}},
	{"both lineages go on", scenes + "heals: a cut 2 to 3", []edit{
		{"recovery_lineage.go", "	if order < 0 || order == 0 && l.lineage.id.Less(m.list.lineage.id) {\n", "	if order > -2 {\n"},
	}},
	{"lists of two lineages merge", "TestLineagesDoNotMerge", []edit{
		{"member_join.go", "func (m *Machine) handleList(now bucket.Instant, from string, msg *MembershipUpdate) {\n	if !m.list.Empty() && msg.List.lineage != m.list.lineage {", "func (m *Machine) handleList(now bucket.Instant, from string, msg *MembershipUpdate) {\n	if false {"},
	}},
	{"who gives way keeps what it has", scenes + "heals: a cut 2 to 3", []edit{
		{"recovery_lineage.go", "	m.reset(now, l, \"it is joining the cluster that was recovered by \"+l.lineage.id.ID)\n", "	m.setList(now, l)\n"},
	}},
	{"time asleep counts", scenes + "heals: a majority sleeps", []edit{
		{"recovery_lineage.go", "; pause > leaseTimeout {", "; false {"},
	}},
	{"guests speak for a lineage", "TestLineageOfNonMemberIsIgnored", []edit{
		{"recovery_lineage.go", "	case !l.Has(from): // the sender is not a member, so its list may be obsolete\n		order = -1\n", ""},
	}},
	{"a part admits what is closed in a cut", scenes + "heals: halves", []edit{
		{"recovery_lineage.go", "return present == len(e.list.members) || 2*reported > len(e.list.members)", "return true"},
	}},

	// The roll call.
	{"roll call without the answers of all listed nodes", "TestFleetHasOneDecider", []edit{
		{"recovery_rollcall.go", "if m.directory.Unknown > 0 ||", "if false ||"},
		{"recovery_rollcall.go", "	nodes = slices.Clone(m.directory.IDs)\n", ""},
	}},
	{"roll call that ignores unknown addresses", "TestRollCallFindsSuccessorsBehindPartition", []edit{
		{"recovery_rollcall.go", "if m.directory.Unknown > 0 ||", "if false ||"},
	}},
	{"roll call that survives consent to another", "TestRollCallConditions", []edit{
		{"recovery_rollcall.go", "	m.openRoll = nil // so", "	// so"},
	}},

	// Extended leases.
	{"a voter grants less than the owner uses", "TestBusyHistories", []edit{
		{"lease_heartbeat.go", "hb.Claims, m.leaseTimeout()+hb.extension), true", "hb.Claims, m.leaseTimeout()), true"},
		{"takeover_loss.go", " + max(m.pacing.slack, h.terms.extension))\n}\n\n// mayBeSlow", ")\n}\n\n// mayBeSlow"},
	}},
	{"a lease outlives two list changes", "TestNextListWaitsForExtendedLease", []edit{
		{"member_paxos.go", "	if !m.granted.allowsNextList(now) {", "	if false {"},
	}},
	{"a copied ballot is promised unchecked", "TestCopiedBallotWaitsForExtendedLease", []edit{
		{"member_paxos.go", "	if !msg.IsAccepted && ", "	if px.promised.Less(Ballot{msg.N, from}) && !msg.IsAccepted && "},
	}},
	{"a renewal hands over a claim that still waits", "TestPartialCutHistories", []edit{
		{"member_incarnation.go", "		if h.open { // otherwise", "		if true { // otherwise"},
	}},
	{"a repeated lease is no basis", "TestJoinsAfterSpike", []edit{
		{"lease_heartbeat.go", "until == m.authority && isUnanimous", "false"},
	}},
	{"a refused heartbeat is a basis", "TestRepeatedLeaseBecomesBasis", []edit{
		{"lease_heartbeat.go", "until == m.authority && isUnanimous", "until == m.authority"},
	}},
	{"a lease is forgotten while it is the basis", "TestNextListWaitsForExtendedLease", []edit{
		{"lease_extension.go", "l.seq < basis", "l.seq <= basis"},
	}},
	{"a lease outlives a resignation", "TestResignationWaitsForExtendedLease", []edit{
		{"member_leave.go", "	if !m.granted.allowsNextList(now) {", "	if false {"},
	}},
	{"an extension before the basis is used", "TestExtensionBeforeBasisIsNotUsed", []edit{
		{"lease_extension.go", "	if b.seq < l.basis {", "	if false {"},
	}},
	{"an acceptor removes the holder of a lease", "TestRemovalWaitsForExtendedLease", []edit{
		{"member_paxos.go", "	if msg.Change.Remove && ", "	if false && "},
	}},
	{"a proposer removes the holder of a lease", "TestProposerWaitsForExtendedLease", []edit{
		{"member_paxos.go", "	if p.change.Remove && ", "	if false && "},
	}},
	{"a removal waits forever", "TestRemovalWaitsForExtendedLease", []edit{
		{"lease_extension.go", "	if now < g.withheld[who.ID] {", "	if false {"},
	}},
	{"a voter forgets the quiet part of a lease", "TestNextListWaitsForExtendedLease", []edit{
		{"lease_extension.go", "hb.Seq, now + withDrift(leaseTimeout+hb.extension)", "hb.Seq, now + withDrift(leaseTimeout+hb.forLoad())"},
	}},
	{"a voter does not record a quiet lease", "TestRemovalWaitsForExtendedLease", []edit{
		{"lease_extension.go", "hb.extension == 0 ||", "hb.forLoad() == 0 ||"},
	}},
	{"the next claim ignores a quiet lease", "TestExtendedLeaseBlocksNextClaim", []edit{
		{"lease_heartbeat.go", "m.leaseTimeout()+hb.extension), true", "m.leaseTimeout()+hb.forLoad()), true"},
	}},
	{"a restarted voter ignores a quiet lease", "TestRestartedVoterWaitsForExtendedLeases", []edit{
		{"lease_extension.go", "now+withDrift(leaseTimeout+hb.extension))", "now+withDrift(leaseTimeout+hb.forLoad()))"},
	}},
	{"a heartbeat hides a quiet lease", "TestHeartbeatCoversQuietLease", []edit{
		{"lease_extension.go", "	until := max(l.busyUntil, l.quietUntil)\n", "	until := l.busyUntil\n"},
	}},
	{"a late acknowledgement comes without a vote", "TestVoteIsCastBeforeItsLateAcknowledgement", []edit{
		{"lease_heartbeat.go", "refused, ok := m.vote(now, who, hb); ok {", "refused, ok := []PartitionClaim(nil), true; ok {"},
	}},
	{"late acknowledgements are never sent", "TestAcknowledgementsTravelWithHeartbeats", []edit{
		{"lease_heartbeat.go", "	m.sendLateAcks(others)\n", ""},
	}},
	{"late acknowledgements without a spare vote", "TestAcknowledgementsTravelWithHeartbeats", []edit{
		{"lease_lateacks.go", "lateAckMembers = 3", "lateAckMembers = 2"},
	}},
	{"late acknowledgements count as load", "TestAcknowledgementsTravelWithHeartbeats", []edit{
		{"lease_pacing.go", " && !b.mayWait {", " {"},
	}},
	{"late acknowledgements outlast the authority", "TestMemberThatIsShortOfAuthorityWantsPromptAcknowledgements", []edit{
		{"lease_lateacks.go", "slack.QuietPause+lateAckMargin", "slack.QuietPause"},
	}},
	{"late acknowledgements before the cluster version", "TestLateAcknowledgementsWaitForTheClusterVersion", []edit{
		{"lease_lateacks.go", "m.lateAcks.isAllowed && ", ""},
	}},
	{"a refusal waits for a heartbeat", "TestAcknowledgementsThatCannotWait", []edit{
		{"lease_lateacks.go", " && len(ack.Refused) == 0", ""},
	}},
	{"a heartbeat hides an earlier lease", "TestHeartbeatCoversEarlierLeases", []edit{
		{"lease_extension.go", "max(l.busyUntil, now+bucket.Instant(leaseTimeout+wanted))", "now + bucket.Instant(leaseTimeout+wanted)"},
	}},
	{"a restarted voter grants new claims", "TestRestartedVoterWaitsForExtendedLeases", []edit{
		{"lease_heartbeat.go", "	if m.granted.mayHaveForgotten(now) {", "	if false {"},
	}},
	{"a restarted voter promises changes", "TestRestartedVoterWaitsForExtendedLeases", []edit{
		{"lease_extension.go", "!g.mayHaveForgotten(now)\n}\n\n// allowsRemoval", "true\n}\n\n// allowsRemoval"},
	}},
	{"a restarted voter accepts removals", "TestRestartedVoterWaitsForExtendedLeases", []edit{
		{"lease_extension.go", "!g.mayHaveForgotten(now)\n}\n\n// mayHaveForgotten", "true\n}\n\n// mayHaveForgotten"},
	}},
	{"a restarted voter ignores the leases that it hears of", "TestRestartedVoterWaitsForExtendedLeases", []edit{
		{"lease_extension.go", "		if hb.extended {", "		if false {"},
	}},
	{"restarted voters ignore a silent member", "TestBusyHistories", []edit{
		{"lease_extension.go", "isUnheard):\n		return\n", "isUnheard):\n"},
	}},
	{"a long extension is granted without a record", "TestLongExtensionWaitsForRecord", []edit{
		{"lease_extension.go", "r.isWritten || extension", "true || extension"},
	}},
	{"a removed record still counts", "TestLongExtensionWaitsForRecord", []edit{
		{"lease_extension.go", "	r.isWritten = false //", "	//"},
	}},
	{"a second restart forgets the record", "TestLongExtensionWaitsForRecord", []edit{
		{"lease_extension.go", "isInherited := !r.wasClear", "isInherited := false"},
	}},
	{"a restarted voter ignores its record", "TestBusyHistories", []edit{
		{"lease_extension.go", "	if r.wasClear {", "	if r.hasDisk {"},
	}},
	{"a sole member stays one after a vote", "TestSoleMemberKeepsAuthority", []edit{
		{"member_paxos.go", "	m.isSole = false\n", ""},
	}},
	{"a sole member stays one in a merged list", "TestSoleMemberKeepsAuthority", []edit{
		{"member_join.go", "	m.list = l\n	m.isSole = false\n", "	m.list = l\n"},
	}},

	// Progress under load.
	{"members without a quorum confirm losses", "TestBriefOutageCostsNoPartition", []edit{
		{"takeover_loss.go", "		if m.outage.explainsSilence(now) && ", "		if false && "},
	}},
	{"questions do not back off", "TestQuestionsBackOff", []edit{
		{"takeover_loss.go", "m.lossVotePause(now, who, len(lost))", "voteInterval"},
	}},
	{"a slow member keeps its partitions", "TestSlowMemberYields", []edit{
		{"lease_pacing.go", "		p.yields = true\n", ""},
	}},

	// The claim cache.
	{"claims stand through an act", "TestClaimCacheChangesNothing", []edit{{"machine_output.go", "	m.invalidateCache()\n", ""}}},
	{"claims stand without authority", "TestClaimCacheChangesNothing", []edit{{"lease_claimcache.go", " || now >= m.ownCache.until", ""}}},
	{"claims stand though a keeper has started again", "TestRestartedReplicaInvalidatesCachedClaims", []edit{{"lease_claimcache.go", "m.currentMember(id) != cached", "false && m.currentMember(id) != cached"}}},
	{"refused claims stand", "TestRefusedCachedClaimGetsNoAuthority", []edit{{"lease_heartbeat.go", "m.ownCache && isUnanimous", "m.ownCache"}}},
	{"a vote stands against a higher claim", "TestHigherClaimInvalidatesCachedVote", []edit{{"lease_voter.go", "n.From)\n			v.invalidateCache()\n", "n.From)\n"}}},
	{"a vote stands against an heir", "TestHeirInvalidatesCachedVote", []edit{{"takeover_loss.go", "			v.invalidateCache()\n", ""}}},
}
