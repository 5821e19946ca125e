package remote

// A WriteResult is a node's response to a change of one override or API key.
type WriteResult struct {
	Number    uint64                          `json:"number"`
	Owner     string                          `json:"owner"`
	Kept      bool                            `json:"kept"`
	Copied    bool                            `json:"copied"`
	Dropped   []string                        `json:"dropped,omitempty"`
	Unchanged bool                            `json:"unchanged"`
	Warning   string                          `json:"warning,omitempty"`
	ExpiresAt string                          `json:"expires_at,omitempty"` // added by the command
	Error     *struct{ Code, Message string } `json:"error,omitempty"`
}

const (
	// AlreadySet is the result of a write that has changed nothing.
	AlreadySet = "nothing changed: already set"
	// NotDurable is the format of the warning about a write that is neither on disk nor replicated,
	// given its owner.
	NotDurable = "drossel: warning: stored only in the memory of %s (no --data-dir, no replica): a restart loses it\n"
)

// Durability describes where the change is stored, as the end of a sentence.
func (k *WriteResult) Durability() (text string) {
	if k.Kept {
		text += ", on its disk"
	}
	if k.Copied {
		text += ", with a replica on another node"
	}
	return text
}
