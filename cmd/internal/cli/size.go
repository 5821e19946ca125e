package cli

import (
	"errors"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// A Size is a flag value that counts bytes: a plain number, or one with a binary unit (512MiB,
// 512Mi) or a decimal unit (2GB, 2G).
type Size int64

const sizePrefixes = "KMGT"

var sizePattern = regexp.MustCompile(`^(\d{1,20}(?:\.\d{1,20})?) ?(?:([KMGT])(I?))?B?$`)

// Set implements pflag.Value. A fraction of a byte is dropped.
func (s *Size) Set(text string) error {
	if n, err := strconv.ParseInt(text, 0, 64); err == nil {
		*s = Size(n)
		return nil
	}
	m := sizePattern.FindStringSubmatch(strings.ToUpper(text))
	if m == nil || m[2] == "" && strings.Contains(m[1], ".") {
		return errors.New("want a size such as 512MiB, 1GiB or 2GB, or a number of bytes")
	}
	value, _ := new(big.Rat).SetString(m[1]) // the pattern admits only decimal numbers
	base := big.NewRat(1000, 1)
	if m[3] != "" {
		base = big.NewRat(1024, 1)
	}
	if m[2] != "" {
		for range strings.Index(sizePrefixes, m[2]) + 1 {
			value.Mul(value, base)
		}
	}
	n := new(big.Int).Quo(value.Num(), value.Denom())
	if !n.IsInt64() {
		return strconv.ErrRange
	}
	*s = Size(n.Int64())
	return nil
}

// String returns the size in the largest binary unit that represents it exactly.
func (s *Size) String() string {
	n, unit := int64(*s), ""
	for _, prefix := range sizePrefixes {
		if n <= 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, string(prefix)+"iB"
	}
	return strconv.FormatInt(n, 10) + unit
}

// Type implements pflag.Value.
func (*Size) Type() string { return "size" }
