package strict

import (
	"slices"
	"testing"
)

func TestFurtherAddressesInheritThePort(t *testing.T) {
	option, err := parseURL("redis://a:26379/?master_set=m&addr=b&addr=c:1&addr=[::1]")
	if want := []string{"a:26379", "b:26379", "c:1", "[::1]:26379"}; err != nil || !slices.Equal(option.InitAddress, want) {
		t.Errorf("addresses %q, %v, want %q", option.InitAddress, err, want)
	}
}
