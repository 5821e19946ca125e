package review

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// alternatives splits a key part such as "user|ip" into its attributes.
func alternatives(part string) []string { return strings.Split(part, "|") }

// checkLoginKey warns about a policy that bans users while API keys are optional. That is typical of a
// login form, whose requests have no key, and so no user.
func (r *reviewer) checkLoginKey(p *policy.Policy) {
	keys := r.def.APIKeys
	if keys == nil || keys.Shadow || keys.Required || p.BlockFor == 0 || !slices.Contains(p.Key, "user") {
		return
	}
	if _, tested := p.When["user"]; !tested && !slices.Contains(keys.Except, p.Name) && !r.referenced[p.Name] {
		r.warnf(pathIn(p, "key", "user"), "policy %q: with api_keys, a request without an API key has no user: "+
			"if the policy guards a login, add it to api_keys.except; otherwise add when: {user: present}", p.Name)
	}
}

// checkOverrides reports overrides that match no key, or more keys than they name.
func (r *reviewer) checkOverrides(p *policy.Policy) {
	for _, key := range slices.Sorted(maps.Keys(p.Overrides)) {
		parts := keyParts(key)
		if len(parts) != len(p.Key) {
			r.errorf(pathIn(p, "overrides", key),
				"policy %q: override %q never applies: the key has %s, joined by |, but the override has %d",
				p.Name, key, countParts(len(p.Key)), len(parts))
			continue
		}
		req := &policy.Request{Parts: parts}
		text := p.KeyText(req)
		_, label := p.For(req).Variant()
		switch fallback := r.addressFallback(p, parts); {
		case label != "override "+key:
			r.errorf(pathIn(p, "overrides", key), "policy %q: override %q never applies: the key is written %q",
				p.Name, key, text)
		case fallback != "":
			r.errorf(pathIn(p, "overrides", key), "policy %q: override %q matches only the first attribute of %q, "+
				"never an address: write a separate policy for addresses", p.Name, key, fallback)
		case r.hasNetwork(p, parts):
			r.errorf(pathIn(p, "overrides", key), "policy %q: override %q applies to one key, and not to a network: %s",
				p.Name, key, manyKeysAdvice)
		case strings.Contains(key, "*"):
			report := r.errorf
			if slices.Contains(p.Key, "route") { // a router may name its routes that way
				report = r.warnf
			}
			report(pathIn(p, "overrides", key), `policy %q: override %q applies to one key, in which "*" is no pattern: %s`,
				p.Name, key, manyKeysAdvice)
		case strings.Contains(text, "/") && !strings.Contains(key, "/") && !strings.HasSuffix(text, "/64"):
			// The address stands for a whole network. A /64 is exempt, because it is a single client.
			r.warnf(pathIn(p, "overrides", key),
				"policy %q: override %q applies to all addresses that share its bucket: write %q", p.Name, key, text)
		}
	}
}

const manyKeysAdvice = `to limit many keys, add a policy with "when"; to free them, use "exempt"`

// hasNetwork reports whether an address in a key is a network other than the one by which p counts.
func (r *reviewer) hasNetwork(p *policy.Policy, parts []string) bool {
	inside := slices.Clone(parts)
	for i, part := range p.Key {
		if network, err := netip.ParsePrefix(parts[i]); err == nil && r.isAddress(alternatives(part)[0]) {
			inside[i] = network.Addr().String()
		}
	}
	return p.KeyText(&policy.Request{Parts: inside}) != p.KeyText(&policy.Request{Parts: parts})
}

// addressFallback returns a key part such as "user|ip" for which the override gives an address,
// although only a later alternative is an address attribute. It returns "" if there is none.
func (r *reviewer) addressFallback(p *policy.Policy, parts []string) string {
	for i, part := range p.Key {
		names := alternatives(part)
		_, err := netip.ParseAddr(parts[i])
		if err == nil && !r.isAddress(names[0]) && slices.ContainsFunc(names[1:], r.isAddress) {
			return part
		}
	}
	return ""
}

// keyParts splits the text form of a key into its parts, which may be quoted.
func keyParts(text string) (parts []string) {
	for {
		part, rest := "", ""
		if quoted, err := strconv.QuotedPrefix(text); err == nil {
			part, _ = strconv.Unquote(quoted)
			rest = text[len(quoted):]
		} else {
			at := strings.IndexByte(text, '|')
			if at < 0 {
				at = len(text)
			}
			part, rest = text[:at], text[at:]
		}
		parts = append(parts, part)
		after, more := strings.CutPrefix(rest, "|")
		if !more {
			return parts
		}
		text = after
	}
}

func countParts(n int) string {
	if n == 1 {
		return "1 part"
	}
	return fmt.Sprint(n, " parts")
}
