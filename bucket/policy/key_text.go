package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxRedisKeys is the maximum number of patterns in a policy.
const maxRedisKeys = 16

// AppendRedisKey appends the bytes that are hashed to form the ID of a key at the Redis listener.
// They end with the key.
func AppendRedisKey(dst []byte, db uint8, key string) []byte {
	return append(append(dst, redisKey, db), key...)
}

// redisPattern is a compiled element of Policy.RedisKeys: literals with a wildcard between each
// pair.
type redisPattern struct {
	policy    string
	literals  []string
	wildcards []string // the attribute that each wildcard captures, or "" for *
}

// parseRedisPattern compiles a pattern, or describes what is wrong with it.
func parseRedisPattern(text string) (p redisPattern, problem string) {
	if text == "" || len(text) > MaxKeyBytes {
		return p, fmt.Sprintf("it has %d bytes, want 1 to %d", len(text), MaxKeyBytes)
	}
	for {
		at := strings.IndexAny(text, "*<")
		switch {
		case at < 0:
			p.literals = append(p.literals, text)
			return p, ""
		case at == 0 && len(p.wildcards) > 0:
			return p, "two wildcards have no text between them: remove one"
		}
		name, rest := "", text[at+1:]
		if text[at] == '<' {
			var closed bool
			if name, rest, closed = strings.Cut(rest, ">"); !closed || nameProblem(name) != "" {
				return p, "want the name of an attribute between < and >, as in rl:<user>"
			}
			if slices.Contains(p.wildcards, name) {
				return p, fmt.Sprintf("<%s> appears twice: write * for one of them", name)
			}
		}
		p.literals = append(p.literals, text[:at])
		p.wildcards = append(p.wildcards, name)
		text = rest
	}
}

// match matches key against p, and appends the text of each wildcard to values. Wildcards are
// non-greedy and match at least one byte.
func (p *redisPattern) match(key string, values []string) (_ []string, ok bool) {
	if key, ok = strings.CutPrefix(key, p.literals[0]); !ok || len(p.wildcards) == 0 {
		return values, ok && key == ""
	}
	if key, ok = strings.CutSuffix(key, p.literals[len(p.wildcards)]); !ok {
		return nil, false
	}
	for _, text := range p.literals[1:len(p.wildcards)] {
		end := strings.Index(key[min(len(key), 1):], text) + 1
		if end == 0 {
			return nil, false
		}
		values, key = append(values, key[:end]), key[end+len(text):]
	}
	return append(values, key), key != ""
}

// redisPatternsOf returns the patterns of the sorted policies, with the most literal text first.
func redisPatternsOf(policies []*Policy) (all []redisPattern) {
	for _, p := range policies {
		for _, text := range p.RedisKeys {
			pattern, _ := parseRedisPattern(text) // the policy is valid
			pattern.policy = p.Name
			all = append(all, pattern)
		}
	}
	slices.SortStableFunc(all, compareRedisPatterns)
	return all
}

func compareRedisPatterns(a, b redisPattern) int {
	return cmp.Or(
		len(strings.Join(b.literals, ""))-len(strings.Join(a.literals, "")),
		slices.Compare(a.literals, b.literals),
	)
}

// IsOnlyNamed reports whether the policy applies only to requests that name it, and to its RedisKeys or
// to invalid API keys.
func (p *Policy) IsOnlyNamed() bool {
	return p.countsInvalidKeys || len(p.RedisKeys) > 0 && len(p.When)+len(p.Not) == 0
}

// HasRedisKeys reports whether any policy has RedisKeys.
func (s *Set) HasRedisKeys() bool { return s != nil && len(s.redisKeys) > 0 }

// RequestOfRedisKey returns the request for a hit on a key at the Redis listener. named is false if
// no policy's pattern matches the key.
func (s *Set) RequestOfRedisKey(key string) (req Request, named bool) {
	var buf [8]string
	for i := 0; s != nil && i < len(s.redisKeys); i++ {
		p := &s.redisKeys[i]
		values, ok := p.match(key, buf[:0])
		if !ok {
			continue
		}
		req = Request{Policy: p.policy, Attributes: make(map[string]string), NoWait: true}
		for gap, name := range p.wildcards {
			if name != "" {
				req.Attributes[name] = values[gap]
			}
		}
		return req, true
	}
	return req, false
}

func (p *Policy) redisKeyDefects() (ds []defect) {
	if n := len(p.RedisKeys); n > maxRedisKeys {
		return []defect{{"redis_keys", 0, fmt.Sprintf("redis_keys: %d patterns, want at most %d", n, maxRedisKeys)}}
	}
	for i, text := range p.RedisKeys {
		pattern, problem := parseRedisPattern(text)
		if name := pattern.missingAttribute(p.Key); problem == "" && name != "" {
			problem = fmt.Sprintf("part of the key is missing: add <%s> to the pattern", name)
		}
		if problem != "" {
			ds = append(ds, defect{"redis_keys", i, fmt.Sprintf("redis_keys: %s: %s", quoted(text), problem)})
		}
	}
	return ds
}

// missingAttribute returns an attribute of the first key part that p does not capture, or "".
func (p *redisPattern) missingAttribute(key []string) string {
	captures := func(name string) bool { return slices.Contains(p.wildcards, name) }
	for _, part := range key {
		if names := strings.Split(part, "|"); !slices.ContainsFunc(names, captures) {
			return names[0]
		}
	}
	return ""
}

// redisKeysProblem checks p's patterns against the other policies. It returns the index of the
// first invalid pattern and a message, or "".
func (s *Set) redisKeysProblem(p *Policy) (which int, problem string) {
	for i, text := range p.RedisKeys {
		pattern, _ := parseRedisPattern(text)
		at, _ := slices.BinarySearchFunc(s.redisKeys, pattern, compareRedisPatterns)
		if first := s.redisKeys[at].policy; first != p.Name {
			return i, fmt.Sprintf("redis_keys: %s: policy %s matches the same keys: remove one pattern, "+
				"and link the policies using with if both should apply", quoted(text), quoted(first))
		}
		for _, with := range p.with {
			other := s.byName[with]
			if other == nil || other.OnMissing == MissingSkip ||
				s.APIKeys() != nil && slices.Contains(pattern.wildcards, s.APIKeys().Attribute) {
				continue
			}
			if name := pattern.missingAttribute(other.Key); name != "" {
				return i, fmt.Sprintf("redis_keys: %s: part of the key of policy %s is missing: add <%s> to the pattern",
					quoted(text), quoted(with), name)
			}
		}
	}
	return 0, ""
}

// redisKeys reads one pattern, or a list of them.
func (r *reader) redisKeys(n *yaml.Node, where string, nodes map[fieldRef]*yaml.Node) (patterns []string) {
	all := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode && len(n.Content) > 0 {
		all = n.Content
	}
	for _, item := range all {
		if r.expect(item, yaml.ScalarNode, where+"redis_keys: ", `a pattern in quotes, such as "rl:<user>"`) {
			nodes[fieldRef{"redis_keys", len(patterns)}] = item
			patterns = append(patterns, item.Value)
		}
	}
	return patterns
}
