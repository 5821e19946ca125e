package meter

// Dir returns Config.Dir. A node reports the free space there.
func (m *Meter) Dir() string { return m.cfg.Dir }
