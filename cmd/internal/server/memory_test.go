package server

import (
	"testing"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/ring"
)

func TestTableBytes(t *testing.T) {
	for _, c := range []struct {
		limit      int64
		partitions int
		wantMiB    int64
	}{
		{32 << 20, 1021, 15}, {32 << 20, 4093, 63}, {512 << 20, 1021, 99}, {1 << 30, 1021, 214}, {1 << 40, 1021, 1024},
	} {
		cfg := node.Config{TableBytes: 1 << 30, Ring: ring.Params{Partitions: c.partitions}}
		cfg.TableBytes = tableBytes(cfg, c.limit)
		if err := cfg.Validate(); err != nil || cfg.TableBytes>>20 != c.wantMiB {
			t.Errorf("%+v: %d MiB, %v", c, cfg.TableBytes>>20, err)
		}
	}
}
