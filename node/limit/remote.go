package limit

import (
	"cmp"
	"context"
	"fmt"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api"
)

// connect uses a backend that has its own policies: Config.Using, or a client of daemons.
func (l *Limiter) connect(cfg *Config) error {
	if l.backend = cfg.Using; l.backend == nil {
		remote := cfg.Remote
		remote.Logger = cmp.Or(remote.Logger, cfg.Logger)
		if cfg.FailClosed {
			remote.Fallback = api.FallbackDeny
		}
		client, err := api.Dial(remote)
		if err != nil {
			return invalid(err)
		}
		l.backend, l.closers = client, append(l.closers, client.Close)
	}
	if cfg.Rate == "" {
		return nil
	}
	rate, err := cfg.limit()
	if _, notRate := policy.ParseInlineRate(cfg.Rate); err == nil && notRate != nil {
		err = fmt.Errorf("a calendar quota cannot be sent with a request: write %s into a policy, and set Policy", cfg.Rate)
	}
	if err != nil {
		return invalid(err)
	}
	l.policy = cmp.Or(cfg.Policy, nameOfRate(cfg.Rate))
	l.backend = &inline{l.backend, l.policy, rate}
	return nil
}

// inline sends a limit with each request for one policy name, so that the backend needs no policy.
type inline struct {
	backend Backend
	name    string
	limit   bucket.Limit
}

func (b *inline) Check(ctx context.Context, req Request) (Decision, error) {
	if req.Policy == b.name && req.Limit == nil {
		req.Limit = &b.limit
	}
	return b.backend.Check(ctx, req)
}

func (b *inline) Allow(ctx context.Context, name, key string) (bool, error) {
	d, err := b.Check(ctx, Request{Policy: name, Key: key, NoWait: true})
	return d.Allowed, err
}
