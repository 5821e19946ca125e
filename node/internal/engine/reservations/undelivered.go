package reservations

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// A settlement is confirmed even if its owner is unreachable, so its caller never repeats it. A node that stops
// before it has delivered one leaves it to its next process, which applies it like a relayed one.

// undeliveredName is the file in Config.Dir that has these requests, as a JSON array.
const undeliveredName = "settlements.json"

// originOf returns a copy of req to keep with its undelivered updates, or nil if it will not be saved.
func (m *Manager) originOf(req relayRequest, changes []change) *relayRequest {
	if m.cfg.Dir == "" || req.ID == "" {
		return nil
	}
	// A request takes more memory than its update.
	if forOwners, forRedis := m.Outbox.Uncharged(); forOwners+forRedis >= maxPending {
		return nil
	}
	// Only this process knows that it has settled from a lease, so the next would return those tokens again.
	if slices.ContainsFunc(changes, func(c change) bool { return c.local && c.key.Leased }) {
		return nil
	}
	return &relayRequest{req.Verb, req.ID, maps.Clone(req.Tokens), req.Served}
}

// undelivered returns the requests of the updates that no owner has acknowledged, by reservation ID, and how
// many of those updates are not for Redis.
func (o *Outbox) undelivered() (all map[string]relayRequest, forOwners int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	all = make(map[string]relayRequest)
	for e := range o.active {
		if !e.pending || e.origin == nil || !e.changesUsage() {
			continue
		}
		all[e.origin.ID] = *e.origin
		if e.Store == nil {
			forOwners++
		}
	}
	return all, forOwners
}

// Savable counts the updates for owners that SaveUndelivered would save.
func (o *Outbox) Savable() int {
	_, n := o.undelivered()
	return n
}

// SaveUndelivered writes the settlements that are still being retried. Call it after all goroutines have ended.
func (m *Manager) SaveUndelivered() {
	all, _ := m.Outbox.undelivered()
	m.relay.mu.Lock()
	for id, req := range m.relay.pending {
		if req.Verb != relayExtend {
			all[id] = req
		}
	}
	m.relay.mu.Unlock()
	if m.cfg.Dir == "" || len(all) == 0 {
		return
	}
	f, err := os.OpenFile(filepath.Join(m.cfg.Dir, undeliveredName), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		err = json.NewEncoder(f).Encode(slices.Collect(maps.Values(all)))
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		m.cl.Log.Error("undelivered settlements are not on disk, so their reserved costs count; "+
			"check the free space and the health of the disk", "settlements", len(all), "error", err)
		return
	}
	m.cl.Log.Warn("undelivered settlements are saved for the next start; start this node and restore its network "+
		"within 15 minutes, or their reserved costs count", "settlements", len(all))
}

// LoadUndelivered retries the settlements that the previous process has saved. Call it once the node is running.
func (m *Manager) LoadUndelivered() {
	if m.cfg.Dir == "" {
		return
	}
	name := filepath.Join(m.cfg.Dir, undeliveredName)
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var all []relayRequest
	if err == nil {
		// An owner that is short of memory forgets settlements, so no later process may repeat them.
		err = errors.Join(json.Unmarshal(text, &all), os.Remove(name))
	}
	if err != nil {
		m.cl.Log.Error("cannot load the settlements that were saved at the last stop, so their reserved costs count; "+
			"check the disk", "file", name, "error", err)
		return
	}
	for _, req := range all {
		m.relay.queue(req)
	}
}
