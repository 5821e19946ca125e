package strict

// IsStale reports whether the connections to the first server are yet to be replaced.
func (c *Client) IsStale() bool { return c.endpoints[0].stale.Load() }
