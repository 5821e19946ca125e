package shed

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

var storm = sample{starved: true, finished: 800, abandoned: 700}

func TestOnlyStormsLimitConnections(t *testing.T) {
	for name, c := range map[string]struct {
		sample   sample
		accepted int64
		windows  int
		limits   bool
	}{
		"a storm":                {storm, 800, 4, true},
		"a burst":                {storm, 8000, 3, false},
		"overload at other APIs": {storm, 5, 100, false},
		"a slow owner":           {sample{finished: 800, abandoned: 700}, 800, 100, false},
		"patient callers":        {sample{starved: true, finished: 800, late: 800}, 800, 100, false},
	} {
		var control stormControl
		for range c.windows {
			control.observe(c.sample, c.accepted)
		}
		if (control.budget > 0) != c.limits {
			t.Errorf("%s: the budget is %d", name, control.budget)
		}
		for range 20 {
			control.observe(sample{finished: 200}, min(200, control.budget))
		}
		if control.budget != 0 {
			t.Errorf("5 s after %s: the budget is %d", name, control.budget)
		}
	}
}

type endlessListener struct{ net.Listener }

func (endlessListener) Accept() (net.Conn, error) { return nil, nil }

func TestAcceptsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{Listener: endlessListener{}}
		l.budget.Store(10)
		began := time.Now()
		for range 45 { // five at once
			l.Accept()
		}
		if took := time.Since(began); took != 4*window {
			t.Errorf("took %v, want four windows", took)
		}
	})
}

func TestHangUpIsSeenBehindUnreadRequest(t *testing.T) {
	if !canShedConnections {
		t.Skip("needs Linux")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	caller, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	caller.Write([]byte("GET"))
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if hasHungUp(c) {
		t.Error("a caller that waits counts as gone")
	}
	caller.Close()
	for timeout := time.After(time.Minute); !hasHungUp(c); {
		select {
		case <-timeout:
			t.Fatal("a caller that has left counts as waiting")
		case <-time.After(time.Millisecond):
		}
	}
}
