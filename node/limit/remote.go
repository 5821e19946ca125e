package limit

import (
	"cmp"
	"fmt"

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
	if cfg.FailLocal {
		if err := l.startStandby(); err != nil {
			return err
		}
	}
	if cfg.Rate == "" {
		return nil
	}
	rate, err := parseRate(cfg.Rate, "", cfg.Burst)
	if err != nil && !cfg.hasWindows() {
		if _, err = cfg.limit(); err == nil {
			err = fmt.Errorf("with daemons, Rate cannot be a calendar quota: call NamedRate with the option Quota(%q)", cfg.Rate)
		}
	}
	if err != nil {
		return invalid(err)
	}
	l.policy = cmp.Or(cfg.Policy, nameOfRate(cfg.Rate))
	l.rate = rate
	return nil
}

// embedWindows is embed for a Rate with several windows. Unlike a policy, an inline limit reports each.
func (l *Limiter) embedWindows(cfg Config) error {
	rate, err := parseRate(cfg.Rate, "", cfg.Burst)
	if err != nil {
		return invalid(fmt.Errorf("field Rate: %w", err))
	}
	cfg.Rate = ""
	l.policy = ""
	err = l.embed(&cfg)
	l.policy = cmp.Or(cfg.Policy, "default")
	l.rate = rate
	return err
}
