package headers

import (
	"net/netip"
	"strings"
)

// Client returns the address of a client as the fields of X-Forwarded-For tell it, without zone, and an IPv4 address in IPv6 form
// (::ffff:1.2.3.4) as the IPv4 address. proxies is how many proxies of your own a request passes, which each append whom they were called
// by: the client is that many entries from the right, and what stands before is hearsay. It is false if there are fewer entries, if that one
// is no address, or if proxies is not above 0. However long the fields are, no more of them is looked at.
func Client(fields []string, proxies int) (netip.Addr, bool) {
	return Proxies{Number: proxies}.Forwarded(fields)
}

// Address reads an address, with or without a port, an IPv6 address in brackets or not, as proxies write them. It returns it as Client does.
func Address(text string) (netip.Addr, bool) {
	if addr, ok := ipv4(text); ok {
		return addr, true
	}
	// Parsing fails with an allocation, so look for a port first.
	if colon := strings.LastIndexByte(text, ':'); colon > 0 && (text[colon-1] == ']' || strings.IndexByte(text, ':') == colon) {
		if ap, err := netip.ParseAddrPort(text); err == nil {
			return plainAddr(ap.Addr()), true
		}
	}
	if inner, ok := strings.CutPrefix(text, "["); ok {
		if text, ok = strings.CutSuffix(inner, "]"); !ok {
			return netip.Addr{}, false
		}
	}
	addr, err := netip.ParseAddr(text)
	return plainAddr(addr), err == nil
}

// ipv4 reads the usual address in one pass: dotted decimal, with or without a port.
func ipv4(text string) (netip.Addr, bool) {
	var octets [4]byte
	field, value, digits := 0, uint(0), 0 // field 4 is the port
	for i := range len(text) {
		if digit := text[i] - '0'; digit <= 9 {
			if value == 0 && digits > 0 || digits == 5 { // a leading zero, or too long
				return netip.Addr{}, false
			}
			value, digits = value*10+uint(digit), digits+1
			continue
		}
		if field > 3 || text[i] != "...:"[field] || digits == 0 || value > 255 {
			return netip.Addr{}, false
		}
		octets[field], field, value, digits = byte(value), field+1, 0, 0
	}
	if field == 3 {
		octets[3] = byte(value)
	}
	return netip.AddrFrom4(octets), digits > 0 && (field == 3 && value <= 255 || field == 4 && value <= 65535)
}

// AddressKey returns what a client with this address is told by if nothing else is said: an IPv4 address, or the /64 prefix of an IPv6 address,
// since clients move freely within theirs.
func AddressKey(addr netip.Addr) string {
	if addr = plainAddr(addr); addr.Is4() {
		return addr.String()
	}
	return netip.PrefixFrom(addr, 64).Masked().String()
}

func plainAddr(addr netip.Addr) netip.Addr {
	if addr.Is4() {
		return addr
	}
	return addr.WithZone("").Unmap()
}
