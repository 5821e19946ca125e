package single_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/single"
)

func TestListedAPIKeyExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end := time.Now().Add(time.Minute)
		set, err := policy.Parse("f", []byte("{version: 1, policies: {api: {key: [user], limits: [{rate: 9/s}]}}, "+
			"api_keys: {keys: [{hash: "+policy.HashKey("key").String()+", user: ann, expires_at: '"+
			end.Format(time.RFC3339)+"'}]}}"))
		if err != nil {
			t.Fatal(err)
		}
		l, err := single.New(single.Config{Policies: set})
		if err == nil {
			err = l.Start(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		for _, at := range []time.Time{end.Add(-time.Nanosecond), end} {
			time.Sleep(time.Until(at))
			d, err := l.Check(t.Context(), policy.Request{Attributes: map[string]string{"api_key": "key"}})
			if err != nil || d.Allowed != at.Before(end) {
				t.Errorf("%v before the expiry: %+v, %v", end.Sub(at), d, err)
			}
		}
	})
}
