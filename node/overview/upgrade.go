package overview

// UpgradeStatus describes the cluster version, which decides whether a cluster can be rolled back to
// the previous release.
type UpgradeStatus struct {
	// Version is the cluster version in use, and Latest the highest that the reporting node supports.
	Version uint32 `json:"version"`
	Latest  uint32 `json:"latest"`
	// Finalized reports whether Version is Latest.
	Finalized bool `json:"finalized"`
	// Changed reports whether this call has finalized the upgrade.
	Changed bool `json:"changed"`
	// Kept reports whether the reporting node persists the version.
	Kept bool `json:"kept"`
	// Pending describes the features that are off until the upgrade is finalized.
	Pending []string `json:"pending,omitempty"`
	// Replacing names the policies that will replace a limit in code of the same name once it is finalized.
	Replacing []string `json:"replacing,omitempty"`
	// Members are sorted by ID, and include the reporting node.
	Members []UpgradeMember `json:"members"`
}

// UpgradeMember describes the cluster version at one member.
type UpgradeMember struct {
	ID string `json:"id"`
	// Version is the cluster version that the member uses, and Latest the highest that it supports.
	Version uint32 `json:"version"`
	Latest  uint32 `json:"latest"`
	// Error says why the member has not replied. Version and Latest are unknown then.
	Error string `json:"error,omitempty"`
}

// Obstacles describes each member that prevents finalizing, and what to do about it.
func (s UpgradeStatus) Obstacles() (texts []string) {
	for _, m := range s.Members {
		if m.Error != "" {
			texts = append(texts, m.ID+" is unreachable (start it, or remove it with drossel members rm)")
		} else if m.Latest < s.Latest {
			texts = append(texts, m.ID+" runs an older release (upgrade it)")
		}
	}
	return texts
}

// Behind returns the IDs of the members that have not confirmed Version.
func (s UpgradeStatus) Behind() (ids []string) {
	for _, m := range s.Members {
		if m.Error != "" || m.Version < s.Version {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
