package callers

import (
	"log/slog"
	"net"
	"testing"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/transport"
)

// TestShares: one caller gets half, two get a third each, and somebody new always gets something.
func TestShares(t *testing.T) {
	for callers := range 5 {
		p, all := NewPool(1000), make([]Share, callers+1)
		for range 1000 {
			for i := range all {
				p.Take(&all[i], 1)
			}
		}
		for i := range all {
			want := 1000 / int64(len(all)+1)
			if got := all[i].taken.Load(); got < want-2 || got > want+2 {
				t.Errorf("caller %d of %d has %d, want about %d", i, len(all), got, want)
			}
		}
		if !p.Take(new(Share), 1) {
			t.Errorf("beside %d callers there is nothing for another", len(all))
		}
	}
}

// TestPoolInvariants: no more is out than there is, what is given back can be taken again, and nothing is lost.
func TestPoolInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		most := rapid.Int64Range(1, 50).Draw(t, "most")
		p, all, has := NewPool(most), make([]Share, 3), make([][]int64, 3)
		sum := int64(0)
		for range 100 {
			i, n := rapid.IntRange(0, 2).Draw(t, "caller"), rapid.Int64Range(1, 10).Draw(t, "n")
			if j := rapid.IntRange(0, 2).Draw(t, "to"); len(has[i]) > 0 && has[i][0] == 1 && j != i && rapid.IntRange(0, 4).Draw(t, "move") == 0 {
				if p.Move(&all[i], &all[j]) {
					has[i], has[j] = has[i][1:], append([]int64{1}, has[j]...)
				} else if len(has[j]) == 0 {
					t.Fatal("who has nothing does not get one of another")
				}
			} else if k := len(has[i]); k > 0 && rapid.Bool().Draw(t, "give") {
				p.Release(&all[i], has[i][k-1])
				sum -= has[i][k-1]
				has[i] = has[i][:k-1]
			} else if p.Take(&all[i], n) {
				has[i] = append(has[i], n)
				sum += n
			} else if len(has[i]) == 0 && sum+n <= most {
				t.Fatalf("%d of %d are out, and who has nothing does not get %d", sum, most, n)
			}
			if p.Taken() != sum || sum > most {
				t.Fatalf("%d are out, of %d; the pool says %d", sum, most, p.Taken())
			}
		}
	})
}

// TestListener: a caller with many connections gets no more, and gets others when some have ended.
func TestListener(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	pool := NewPool(20)
	l := NewGate(pool, slog.New(slog.DiscardHandler)).Wrap(inner)
	defer l.Close()
	accepted := make(chan net.Conn, 20)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if Of(c.RemoteAddr()) == nil || transport.NetworkOf(c.RemoteAddr()).String() != "127.0.0.1/32" {
				t.Errorf("nobody knows who is at %s", c.RemoteAddr())
			}
			accepted <- c
		}
	}()
	for range 10 {
		c, err := net.Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	var open []net.Conn
	for range 10 {
		open = append(open, <-accepted)
	}
	refused, err := net.Dial("tcp", inner.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer refused.Close()
	if _, err := refused.Read(make([]byte, 1)); err == nil || pool.Refused() == 0 {
		t.Errorf("connection 11 of 20 for one caller: %v, %d refused", err, pool.Refused())
	}
	open[0].Close()
	open[0].Close() // twice is once
	again, err := net.Dial("tcp", inner.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	(<-accepted).Close()
	for _, c := range open {
		c.Close()
	}
	if pool.Taken() != 0 {
		t.Errorf("%d connections are still counted", pool.Taken())
	}
}

// TestTokens: a connection counts for who has shown a token on it, so that many who share an address get more than one gets, and a token that is used at many
// gets no more than one.
func TestTokens(t *testing.T) {
	d, tokens := NewGate(NewPool(20), slog.New(slog.DiscardHandler)), new(Tokens)
	connect := func(from byte) net.Conn {
		at := &net.TCPAddr{IP: net.IPv4(192, 0, 2, from), Port: 9}
		network := transport.NetworkOf(at)
		caller := d.callers.connect(d.pool, network)
		if caller == nil {
			return nil
		}
		here, _ := net.Pipe()
		return newConn(connAt{here, at}, d, network, caller)
	}
	var open []net.Conn
	for i := range byte(16) {
		c := connect(1)
		if c == nil {
			t.Fatalf("connection %d of callers with a token each is refused", i)
		}
		if !ChargeTo(c.RemoteAddr(), tokens.Caller([32]byte{i})) {
			t.Errorf("a first connection with token %d is one too many", i)
		}
		open = append(open, c)
	}
	for _, c := range open {
		c.Close()
		c.Close()
	}
	one, counted := tokens.Caller([32]byte{1}), 0
	for i := range byte(15) {
		c := connect(i)
		if c == nil {
			t.Fatalf("the first connection from address %d is refused", i)
		}
		if ChargeTo(c.RemoteAddr(), one) {
			counted++
		}
		ChargeTo(c.RemoteAddr(), one)
		defer c.Close()
	}
	if counted < 7 || counted > 10 {
		t.Errorf("%d connections count for one token, want about half of 20", counted)
	}
	if len(d.callers.byAddr) != 15 || d.pool.Taken() != 15 {
		t.Errorf("%d addresses are known, and %d connections, want 15", len(d.callers.byAddr), d.pool.Taken())
	}
	if !ChargeTo(nil, one) {
		t.Error("a connection that no gate has accepted is refused")
	}
}

// connAt is a connection from an address.
type connAt struct {
	net.Conn
	from net.Addr
}

func (c connAt) RemoteAddr() net.Addr { return c.from }
