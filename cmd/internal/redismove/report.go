package redismove

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/node/strict"
	"github.com/drossel-dev/drossel/transport/resp"
)

// A Report classifies the scripts and commands in use by how the Redis listener would handle them.
type Report struct {
	Servers []string      `json:"servers"`
	Scripts []resp.Script `json:"scripts"`
	// UnknownScripts is the highest number of unrecognized scripts on any server.
	UnknownScripts int `json:"unknown_scripts"`
	// Served counts the calls of each supported counting command, and Refused those of each
	// unsupported command.
	Served  map[string]int64 `json:"served_commands"`
	Refused map[string]int64 `json:"refused_commands"`
	// Sets counts the calls of SET, SETEX and PSETEX, which the listener supports only for
	// integers.
	Sets int64 `json:"sets"`
	// Incomplete reports that a server did not return its script count or its command statistics.
	Incomplete bool `json:"incomplete"`
}

// counting lists the commands with which libraries limit without a script.
var counting = []string{"CL.THROTTLE", "INCR", "INCRBY"}

// inScripts lists, by library, the unsupported commands that its supported scripts call. Redis
// includes these calls in its command statistics.
var inScripts = map[string][]string{
	"limits (Python)":      {"KEYS", "LINDEX", "LPUSH", "LRANGE", "LTRIM", "RENAME"},
	"Spring Cloud Gateway": {"TIME"},
	"go-redis/redis_rate":  {"TIME"},
	"Traefik":              {"HGETALL", "HSET"},
	"APISIX limit-req":     {"HMGET", "HSET"},
	"Kong":                 {"EXPIREAT"},
}

// Hashes returns the SHA-1 hashes of all scripts that the listener recognizes.
func Hashes() (all []string) {
	for _, s := range resp.Scripts() {
		all = append(all, s.SHA1)
	}
	return all
}

// Of builds a Report from the usage of each server, which must have been queried for the scripts in
// Hashes.
func Of(servers []strict.Use) *Report {
	r := &Report{Scripts: []resp.Script{}, Served: map[string]int64{}, Refused: map[string]int64{}}
	harmless := slices.Concat(resp.Commands(), resp.OperatorCommands())
	for _, s := range resp.Scripts() {
		if slices.ContainsFunc(servers, func(u strict.Use) bool { return slices.Contains(u.Scripts, s.SHA1) }) {
			r.Scripts, harmless = append(r.Scripts, s), append(harmless, inScripts[s.Library]...)
		}
	}
	for _, u := range servers {
		r.Servers = append(r.Servers, u.Server)
		r.UnknownScripts = max(r.UnknownScripts, u.Cached-len(u.Scripts))
		r.Incomplete = r.Incomplete || u.Cached < 0 || len(u.Commands) == 0
		r.Sets += u.Commands["SET"] + u.Commands["SETEX"] + u.Commands["PSETEX"]
		for name, calls := range u.Commands {
			if slices.Contains(counting, name) {
				r.Served[name] += calls
			} else if !slices.Contains(harmless, name) {
				r.Refused[name] += calls
			}
		}
	}
	return r
}

// Refuses reports whether the listener would reject any script or command in use.
func (r *Report) Refuses() bool {
	return r.UnknownScripts+len(r.Refused) > 0 ||
		slices.ContainsFunc(r.Scripts, func(s resp.Script) bool { return s.Refused != "" })
}

// IsEmpty reports whether no sign of a rate limiter was found.
func (r *Report) IsEmpty() bool { return len(r.Scripts)+len(r.Served)+r.UnknownScripts == 0 }

const whileMoving = `While half of your replicas have moved:
  Redis and Drossel count separately, and each admits the full limit. A client whose requests
  reach both halves gets up to twice its limit, until the last replica has moved.
  Counts are not copied: in Drossel each key starts with its full limit, and blocks are
  lifted. If that is too much, halve the limits during the move and for one more window.
`

// String formats the report for a terminal.
func (r *Report) String() string {
	works, differs, refused := r.findings()
	var b strings.Builder
	fmt.Fprintf(&b, "Redis at %s, since it was started:\n\n", strings.Join(r.Servers, ", "))
	section := func(title string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(&b, "%s:\n  %s\n\n", title, strings.Join(slices.Compact(lines), "\n  "))
		}
	}
	section("Would work", works)
	section("Would work, with a difference", differs)
	section("Would be refused", refused)
	if r.IsEmpty() {
		b.WriteString("No limiter was found. Send some requests through your services, and try again.\n\n")
	}
	if r.Incomplete {
		b.WriteString("INFO did not report which other scripts and commands are in use. " +
			"Connect as a user who may run it.\n\n")
	}
	return b.String() + whileMoving
}

func (r *Report) findings() (works, differs, refused []string) {
	for _, s := range r.Scripts {
		switch name := s.Library + " " + s.Versions; {
		case s.Refused != "":
			refused = append(refused, name+"\n    "+s.Refused)
		case s.Differs != "":
			differs = append(differs, name+"\n    "+s.Differs)
		default:
			works = append(works, name)
		}
	}
	if len(r.Served) > 0 {
		works = append(works, "counting commands (calls): "+listCalls(r.Served))
	}
	if r.Sets > 0 {
		differs = append(differs, "SET\n    Drossel stores only integers. "+
			"If you also keep sessions or a cache here, give the limiter its own client.")
	}
	if r.UnknownScripts > 0 {
		refused = append(refused, fmt.Sprintf("scripts that Drossel does not know: %d\n"+
			"    If one is your limiter's, use a version that drossel redis scripts lists.", r.UnknownScripts))
	}
	if len(r.Refused) > 0 {
		refused = append(refused, "other commands (calls): "+listCalls(r.Refused)+
			"\n    Keep Redis for these, and give the limiter its own client.")
	}
	return works, differs, refused
}

func listCalls(calls map[string]int64) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		all = append(all, fmt.Sprintf("%s (%d)", name, calls[name]))
	}
	return strings.Join(all, ", ")
}
