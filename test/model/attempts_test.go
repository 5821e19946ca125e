package model

import (
	"testing"
	"time"
)

func TestOpenAttemptsStartNoBan(t *testing.T) {
	attempt := func(label int) step { return reserve{Label: label, User: "ann", Tokens: 6, Begin: true, Attempt: true} }
	for _, target := range []target{onSingle, onCluster, onMemory, onRedis} {
		replay(t, on(target, bannedFor(time.Minute),
			attempt(1), attempt(2), settle{Of: 1}, attempt(3), attempt(4), settle{Of: 3, Tokens: 6}, attempt(5), tokens(1)))
	}
}
