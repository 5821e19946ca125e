package gossip

import "testing"

// TestRestartWithoutSeed: b and c have only a as their seed. All stop, and a stays down.
func TestRestartWithoutSeed(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*Config)
		members int
	}{
		"unchanged":          {func(*Config) {}, 2},
		"without the disk":   {func(c *Config) { c.Dir = "" }, 1},
		"at another address": {func(c *Config) { c.Advertise = "127.0.0.2" }, 1},
		"with other seeds":   {func(c *Config) { c.Seeds = append(c.Seeds, c.Bind) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			first, _ := config("a", 1)
			nodes := []*Gossip{run(t, first)}
			var configs []Config
			for _, id := range []string{"b", "c"} {
				cfg, _ := config(id, 1, nodes[0].Addr())
				cfg.Dir = t.TempDir()
				g := run(t, cfg)
				join(t, g, 1)
				await(t, nodes[0], view(g)...)
				cfg.Bind = g.Addr()
				cfg.Self.Boot++
				nodes = append(nodes, g)
				configs = append(configs, cfg)
			}
			for _, g := range nodes {
				if err := g.Close(); err != nil {
					t.Fatal(err)
				}
			}

			run(t, configs[0])
			c.change(&configs[1])
			g := run(t, configs[1])
			if _, err := g.Join(t.Context()); err == nil {
				t.Error("the missing seed is not reported")
			}
			if got := view(g); len(got) != c.members {
				t.Errorf("members %v, want %d", got, c.members)
			}
		})
	}
}
