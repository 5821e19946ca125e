package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxRedisKeys bounds the patterns of a policy.
const maxRedisKeys = 16

// AppendRedisKey appends the text that the id of a key at the Redis door is hashed from. It ends with the key.
func AppendRedisKey(dst []byte, db uint8, key string) []byte {
	return append(append(dst, redisKey, db), key...)
}

// redisPattern is one of Policy.RedisKeys: texts with a gap between each two.
type redisPattern struct {
	policy string
	texts  []string
	gaps   []string // the attribute that each is the value of; "" for a star
}

// parseRedisPattern reads a pattern, or says what is wrong with it.
func parseRedisPattern(text string) (p redisPattern, wrong string) {
	if text == "" || len(text) > MaxKeyBytes {
		return p, fmt.Sprintf("it has %d bytes, want 1 to %d", len(text), MaxKeyBytes)
	}
	for {
		at := strings.IndexAny(text, "*<")
		switch {
		case at < 0:
			p.texts = append(p.texts, text)
			return p, ""
		case at == 0 && len(p.gaps) > 0:
			return p, "two gaps have no text between them: leave one out"
		}
		name, rest := "", text[at+1:]
		if text[at] == '<' {
			var closed bool
			if name, rest, closed = strings.Cut(rest, ">"); !closed || wrongName(name) != "" {
				return p, "want the name of an attribute between < and >, as in rl:<user>"
			}
			if slices.Contains(p.gaps, name) {
				return p, fmt.Sprintf("<%s> is there twice: write * for one of them", name)
			}
		}
		p.texts, p.gaps, text = append(p.texts, text[:at]), append(p.gaps, name), rest
	}
}

// match appends the values of the gaps in a key. Each has at least one byte, and is as short as it can be.
func (p *redisPattern) match(key string, values []string) (_ []string, ok bool) {
	if key, ok = strings.CutPrefix(key, p.texts[0]); !ok || len(p.gaps) == 0 {
		return values, ok && key == ""
	}
	if key, ok = strings.CutSuffix(key, p.texts[len(p.gaps)]); !ok {
		return nil, false
	}
	for _, text := range p.texts[1:len(p.gaps)] {
		end := strings.Index(key[min(len(key), 1):], text) + 1
		if end == 0 {
			return nil, false
		}
		values, key = append(values, key[:end]), key[end+len(text):]
	}
	return append(values, key), key != ""
}

// redisPatternsOf returns the patterns of sorted policies, those with the most text first.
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
	return cmp.Or(len(strings.Join(b.texts, ""))-len(strings.Join(a.texts, "")), slices.Compare(a.texts, b.texts))
}

// IsOnlyNamed says that the policy is for its RedisKeys and for requests that name it, and for no others.
func (p *Policy) IsOnlyNamed() bool { return len(p.RedisKeys) > 0 && len(p.When)+len(p.Not) == 0 }

// HasRedisKeys says whether any policy has RedisKeys.
func (s *Set) HasRedisKeys() bool { return s != nil && len(s.redisKeys) > 0 }

// RequestOfRedisKey returns the request that a hit of a key at the Redis door stands for. named is false if no policy has a pattern for the key.
func (s *Set) RequestOfRedisKey(key string) (req Request, named bool) {
	var room [8]string
	for i := 0; s != nil && i < len(s.redisKeys); i++ {
		p := &s.redisKeys[i]
		values, ok := p.match(key, room[:0])
		if !ok {
			continue
		}
		req = Request{Policy: p.policy, Attributes: make(map[string]string), NoWait: true}
		for gap, name := range p.gaps {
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
		pattern, wrong := parseRedisPattern(text)
		if name := pattern.lacks(p.Key); wrong == "" && name != "" {
			wrong = fmt.Sprintf("it lacks a part of the key: write <%s> where that is", name)
		}
		if wrong != "" {
			ds = append(ds, defect{"redis_keys", i, fmt.Sprintf("redis_keys: %s: %s", quoted(text), wrong)})
		}
	}
	return ds
}

// lacks returns an attribute of a key that the pattern does not have, or "".
func (p *redisPattern) lacks(key []string) string {
	for _, part := range key {
		if names := strings.Split(part, "|"); !slices.ContainsFunc(names, func(name string) bool { return slices.Contains(p.gaps, name) }) {
			return names[0]
		}
	}
	return ""
}

// wrongRedisKeys says what is wrong with the patterns of a policy beside the other policies, and with which of them, or "".
func (s *Set) wrongRedisKeys(p *Policy) (which int, wrong string) {
	for i, text := range p.RedisKeys {
		pattern, _ := parseRedisPattern(text)
		at, _ := slices.BinarySearchFunc(s.redisKeys, pattern, compareRedisPatterns)
		if first := s.redisKeys[at].policy; first != p.Name {
			return i, fmt.Sprintf("redis_keys: %s: policy %s has the same keys: leave one out, and say with if both are to decide", quoted(text), quoted(first))
		}
		for _, with := range p.with {
			other := s.byName[with]
			if other == nil || other.OnMissing == MissingSkip || s.APIKeys() != nil && slices.Contains(pattern.gaps, s.APIKeys().Attribute) {
				continue
			}
			if name := pattern.lacks(other.Key); name != "" {
				return i, fmt.Sprintf("redis_keys: %s: it lacks a part of the key of policy %s: write <%s> where that is", quoted(text), quoted(with), name)
			}
		}
	}
	return 0, ""
}

// redisKeys reads one pattern, or a list of them.
func (r *reader) redisKeys(n *yaml.Node, where string, places map[place]*yaml.Node) (patterns []string) {
	all := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode && len(n.Content) > 0 {
		all = n.Content
	}
	for _, one := range all {
		if r.is(one, yaml.ScalarNode, where+"redis_keys: ", `a pattern in quotes, such as "rl:<user>"`) {
			places[place{"redis_keys", len(patterns)}] = one
			patterns = append(patterns, one.Value)
		}
	}
	return patterns
}
