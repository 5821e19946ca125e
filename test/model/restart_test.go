package model

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// restartAll stops the nodes one after the other, and starts them again, the last one first.
type restartAll struct{}

func (restartAll) run(r *runner) {
	r.changeMembers(func() (err error) {
		stopped := slices.Clone(r.product.running)
		for _, pr := range stopped {
			err = errors.Join(err, r.product.stop(pr, true))
		}
		for _, pr := range slices.Backward(stopped) {
			err = errors.Join(err, r.product.start(&process{name: pr.name, dataDir: pr.dataDir}))
		}
		return err
	})
}

func TestReservationsSurviveRestartOfAllNodes(t *testing.T) {
	machine.Sweep(t)
	unbegun := reserve{Label: 1, User: "ann", Tokens: 10, Life: 30 * time.Second}
	for name, steps := range map[string][]step{
		"settlement": {reserveTen, restartAll{}, settle{Of: 1, Tokens: 4}, restartAll{}, settle{Of: 1, Tokens: 4}},
		"request ID": {checkWithID, restartAll{}, checkWithID},
		"refund":     {checkWithID, refund{Of: 1, WithID: true}, pass{15 * time.Second}, restartAll{}, tokens(9), refund{Of: 1}},
		"expiry":     {tokens(30), unbegun, restartAll{}, pass{40 * time.Second}, tokens(1), restartAll{}},
	} {
		for _, target := range []target{onNode, onCluster} {
			t.Run(name+"/"+string(target), func(t *testing.T) {
				replay(t, on(target, userPolicy(tokenRate("a", "100/d")), append([]step{restart{}}, steps...)...))
			})
		}
	}
}

func TestRefundAtANodeThatMissedTheChange(t *testing.T) {
	machine.Sweep(t)
	for via := range 4 { // the last one has joined since
		replay(t, on(onCluster, userPolicy(tokenQuota("a", 100)), check{Label: 1, User: "ann", Tokens: 8},
			addLimit{Limit: tokenQuota("b", 50)}, tokens(13), join{}, refund{Of: 1, Via: via}))
	}
}

func TestShortLimitsSurviveRestartOfOnlyNode(t *testing.T) {
	for name, steps := range map[string][]step{
		"counts":     {tokens(30), restart{}, tokens(30), restart{}, tokens(50)},
		"settlement": {reserveTen, restart{}, settle{Of: 1, Tokens: 4}, restart{}, settle{Of: 1, Tokens: 4}, tokens(1)},
		"request ID": {checkWithID, restart{}, checkWithID},
		"refund":     {checkWithID, restart{}, refund{Of: 1, WithID: true}, restart{}, tokens(1)},
	} {
		t.Run(name, func(t *testing.T) { replay(t, on(onNode, userPolicy(tokenRate("a", "100/min")), steps...)) })
	}
}
