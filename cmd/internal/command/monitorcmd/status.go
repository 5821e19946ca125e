package monitorcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/english"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/overview"
)

// Status returns the command "drossel status".
func Status() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Summarize the health, policies and traffic of the cluster",
		Long: `The cluster is healthy if all members answer, agree on the member list, wait for
nothing, can write to their disks, have complete replicas, and still find the secret in
their --secret-file. A filling disk or table is a warning. Denials and open breakers do
not make it unhealthy. For a thorough diagnosis, run drossel doctor.
Requires the role read.

Exit codes: 0 healthy, 1 unhealthy, 2 the node did not answer.`,
		Example:     "  drossel status\n  drossel status --addr 10.0.0.7:7080 --json",
		Args:        cobra.NoArgs,
		Annotations: map[string]string{cli.ExitIsDecision: ""},
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := fetchStatus(cmd, remote.Client{Addr: addr})
			if err != nil {
				return err
			}
			if output.WantsJSON(cmd) {
				err = output.PrintJSON(cmd.OutOrStdout(), s)
			} else {
				err = s.print(cmd.OutOrStdout())
			}
			if err == nil && !s.Healthy {
				return &cli.ExitError{Code: cli.ExitNo}
			}
			return err
		},
	}
	remote.AddAddrFlags(cmd, &addr)
	output.AddJSONFlag(cmd)
	return cmd
}

// clusterStatus is the output of drossel status.
type clusterStatus struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	Healthy bool   `json:"healthy"`
	Problem string `json:"problem,omitempty"`
	// Members counts the members by their state, and Policies by the policies that they use.
	Members  map[string]int `json:"members"`
	Policies map[string]int `json:"policies"`
	Warnings []string       `json:"warnings,omitempty"`
	// Admitted and Denied are current rates. Fallback is the part of both that a fallback decided.
	Admitted     float64  `json:"admitted_per_second"`
	Denied       float64  `json:"denied_per_second"`
	Fallback     float64  `json:"fallback_per_second"`
	OpenBreakers []string `json:"open_breakers"`
	// LimitsOff lists the limits that an operator has turned off.
	LimitsOff []overview.LimitsOff `json:"limits_off,omitempty"`
	// Quiet is set if some member has the long lease of a quiet cluster.
	Quiet bool `json:"quiet,omitempty"`
	// Finalized is nil if the node has no cluster version.
	Finalized *bool `json:"finalized,omitempty"`
}

func fetchStatus(cmd *cobra.Command, c remote.Client) (*clusterStatus, error) {
	ctx := cmd.Context()
	var members []node.MemberStatus
	if err := c.Ask(ctx, http.MethodGet, "/v1/members", nil, &members); err != nil {
		return nil, err
	}
	o, err := fetchOverview(ctx, c, topQuestion{hide: true})
	if err != nil {
		return nil, err
	}
	s := &clusterStatus{
		Cluster: o.Cluster, Node: o.AskedAt, Problem: unhealthy(members, 0),
		Members: map[string]int{}, Policies: map[string]int{}, OpenBreakers: []string{}, LimitsOff: o.Off,
		Admitted: latest(o.History.Admitted), Denied: latest(o.History.Denied), Fallback: latest(o.History.ByRule),
	}
	for _, r := range o.Risks() {
		if r.Acute && s.Problem == "" {
			s.Problem = strings.ToLower(r.Headline[:1]) + strings.TrimSuffix(r.Headline[1:], ".")
			s.Warnings = append(s.Warnings, r.Detail)
		} else {
			s.Warnings = append(s.Warnings, r.Headline+" "+r.Detail)
		}
	}
	if text := o.Rejections(); text != "" {
		s.Warnings = append(s.Warnings, text)
	}
	s.Healthy = s.Problem == ""
	for _, m := range members {
		s.Members[m.State]++
		if m.Status != nil {
			s.Policies[policiesLabel(m.Status.Policies)]++
			s.Quiet = s.Quiet || m.Status.Quiet
		}
		s.Warnings = append(s.Warnings, policyWarnings(&m)...)
	}
	var breakers node.BreakerStatus
	if err := c.Ask(ctx, http.MethodGet, "/v1/breakers", nil, &breakers); err != nil {
		return nil, err
	}
	for _, b := range breakers.Breakers {
		if b.Open {
			s.OpenBreakers = append(s.OpenBreakers, b.Policy)
		}
	}
	s.OpenBreakers = slices.AppendSeq(s.OpenBreakers, maps.Keys(breakers.Automatic))
	slices.Sort(s.OpenBreakers)
	s.OpenBreakers = slices.Compact(s.OpenBreakers)

	var upgrade node.UpgradeStatus
	if err := c.Ask(ctx, http.MethodGet, "/v1/upgrade", nil, &upgrade); err == nil {
		s.Finalized = &upgrade.Finalized
	} else if !errors.Is(err, remote.ErrUnsupported) {
		return nil, err
	}
	return s, nil
}

func latest(rates []float64) float64 {
	if len(rates) == 0 {
		return 0
	}
	return rates[len(rates)-1]
}

func (s *clusterStatus) print(out io.Writer) error {
	t := output.NewTable(out)
	row := func(name, value string) { fmt.Fprintf(t, "%s:\t%s\n", name, output.Printable(value)) }
	row("Cluster", fmt.Sprintf("%s, as seen by %s", s.Cluster, s.Node))
	if s.Healthy {
		row("Health", "healthy")
	} else {
		row("Health", "unhealthy: "+s.Problem+"; run drossel doctor")
	}
	var states, policies []string
	for _, state := range slices.Sorted(maps.Keys(s.Members)) {
		states = append(states, fmt.Sprintf("%d %s", s.Members[state], state))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Policies)) {
		policies = append(policies, fmt.Sprintf("%s on %s", name, english.Count(s.Policies[name], "member", "members")))
	}
	row("Members", output.Dash(strings.Join(states, ", ")))
	row("Policies", output.Dash(strings.Join(policies, "; ")))
	row("Checks", fmt.Sprintf("%s/s admitted, %s/s denied, %s/s of these by a fallback",
		perSecond(s.Admitted), perSecond(s.Denied), perSecond(s.Fallback)))
	row("Open breakers", cmp.Or(strings.Join(s.OpenBreakers, ", "), "none"))
	for _, off := range s.LimitsOff {
		row("Limits off", off.String())
	}
	if s.Quiet {
		row("Takeover", "about 3 s, because the cluster is quiet; --failure-timeout 400ms keeps 0.4 s")
	}
	if s.Finalized != nil && !*s.Finalized {
		row("Upgrade", "not finalized; see drossel upgrade status")
	}
	for _, w := range s.Warnings {
		row("Warning", w)
	}
	return t.Flush()
}
