package strict

import (
	"slices"
	"testing"

	"github.com/redis/rueidis"

	"github.com/drossel-dev/drossel/bucket"
)

// named returns the names that servers get.
func named(t *testing.T, urls ...string) ([]string, error) {
	t.Helper()
	var options []rueidis.ClientOption
	for _, url := range urls {
		option, err := parse(url, new(Config))
		if err != nil {
			t.Fatal(err)
		}
		options = append(options, option)
	}
	return serverNames(options)
}

// TestPlacement: where groups are does not change, whatever the version, and whatever the order of the servers.
func TestPlacement(t *testing.T) {
	names, err := named(t, "redis://a:1?master_set=x", "redis://b?addr=c", "rediss://u:p@c:3/4")
	if want := []string{"a:1", "b:6379", "c:3"}; err != nil || !slices.Equal(names, want) {
		t.Fatalf("%q, %v; want %q", names, err, want)
	}
	for _, order := range [][]int{{0, 1, 2}, {2, 0, 1}} {
		var c Client
		for _, i := range order {
			c.endpoints = append(c.endpoints, &endpoint{name: names[i]})
		}
		var got string
		for key := range uint64(24) {
			got += c.endpoint(bucket.ID{Hi: key, Lo: 1}).name[:1]
		}
		if want := "bacabbabaaaacbcccbabbaab"; got != want {
			t.Errorf("groups are at %s, want %s", got, want)
		}
	}
}

// TestNames: masters with the same sentinels are different servers, in whatever order they are named.
func TestNames(t *testing.T) {
	const x, y, z = "redis://a:1?addr=b:1&master_set=x", "redis://a:1?addr=b:1&master_set=y", "redis://c:1?addr=b:1&master_set=x"
	for _, test := range []struct{ urls, want []string }{
		{[]string{x, y}, []string{"a:1?master_set=x", "a:1?master_set=y"}},
		{[]string{y, z, x}, []string{"a:1?master_set=y", "c:1", "a:1?master_set=x"}},
		{[]string{x, y, x}, nil},
		{[]string{x, x}, nil},
		{[]string{"redis://a:1", "redis://a:1/2"}, nil},
	} {
		if got, err := named(t, test.urls...); !slices.Equal(got, test.want) || (err == nil) != (test.want != nil) {
			t.Errorf("%q: %q, %v; want %q", test.urls, got, err, test.want)
		}
	}
}
