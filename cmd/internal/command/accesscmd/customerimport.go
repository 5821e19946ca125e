package accesscmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/bulk"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/english"
)

func customerImportCommand() *cobra.Command {
	var im customerImport
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "import FILE.csv",
		Short: "Import customer records from a CSV file",
		Long: `A header row near the top names the columns, in any case:

  customer      the customer's ID (also: id, tenant)
  tier          their tier (also: plan)
  billing_day   1 to 31, or a date such as 2030-01-17
  suspended     true denies all their requests
  active        false does the same (also: enabled)
  remove        true removes the record

A field without a column stays as it is, and an empty cell clears it. A line with too few
cells is rejected. The file may use commas, semicolons or tabs, in UTF-8 or UTF-16; - reads
stdin. Rejected lines are reported and the others are imported. Importing is idempotent.

Exit codes: 0 all lines imported, 1 a line was rejected, 2 no node answered.`,
		Example: "  drossel customer import customers.csv --dry-run",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			im.stored = sync.OnceValues(func() (map[string]*policy.Customer, error) { return im.listAll(cmd.Context()) })
			im.policies = bulk.LazyPolicies(cmd.Context(), im.client.Addr)
			return bulk.Import(cmd, args[0], im.format(), dryRun)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only print what would change")
	remote.AddChangeFlags(cmd, &im.client.Addr)
	return cmd
}

// A customerImport reads and sends the lines of drossel customer import.
type customerImport struct {
	client remote.Client
	stored func() (map[string]*policy.Customer, error) // the cluster's records by ID, for a dry run

	policies func() (*policy.Set, error)
}

func (im *customerImport) format() bulk.Format {
	return bulk.Format{
		Columns: bulk.Columns{
			Names:     []string{"customer", "tier", "billing_day", "suspended", "active", "remove"},
			Aliases:   map[string]string{"id": "customer", "tenant": "customer", "plan": "tier", "enabled": "active"},
			Opposites: map[string]string{"active": "suspended", "suspended": "active"},
			Suspects: []bulk.SuspectColumn{
				{Pattern: bulk.NegatedRestriction, Column: "active"},
				{Pattern: bulk.NegatedPermission, Column: "suspended"},
				{Pattern: regexp.MustCompile(`suspen|disab|block|banned|locked`), Column: "suspended"},
				{Pattern: regexp.MustCompile(`enabl|active$|status$`), Column: "active"},
				{Pattern: regexp.MustCompile(`delet|remov`), Column: "remove"},
				{Pattern: regexp.MustCompile(`billing(date|cycle|anchor)|renew`), Column: "billing_day"},
			},
		},
		CheckHeader: func(columns []string) error {
			if !slices.Contains(columns, "customer") {
				return errors.New("no column customer: add one with the ID of each customer")
			}
			return nil
		},
		Parse: withListedTiers(im.policies, parseCustomerLine), Send: im.send, Summary: customerSummary,
		Position: "%s: line %d",
		Conflict: "line %d has the same customer with different values, so the record stays as it was: remove one line",
	}
}

func customerSummary(c bulk.Counts) (string, map[string]int) {
	set := c.Applied - c.Removed
	text := fmt.Sprintf("%s, %d removed, %d unchanged\n",
		english.Count(set, "customer is set", "customers are set"), c.Removed, c.Unchanged)
	return text, map[string]int{"set": set, "removed": c.Removed, "unchanged": c.Unchanged, "refused": c.Refused}
}

func parseCustomerLine(values map[string]string) (l bulk.Line, err error) {
	var c policy.CustomerChange
	var errs [5]error
	c.ID, errs[0] = l.NameValue(values, "customer")
	c.Remove, errs[1] = bulk.FlagValue(values, "remove")
	has := func(column string) bool {
		_, ok := values[column]
		return ok && !c.Remove // a removal ignores the other cells
	}
	if has("tier") {
		c.Tier = new(string)
		*c.Tier, errs[2] = l.NameValue(values, "tier")
	}
	if has("billing_day") {
		c.BillingDay = new(int)
		*c.BillingDay, errs[3] = parseBillingDay(values["billing_day"])
	}
	if has("suspended") || has("active") {
		c.Suspended = new(bool)
		*c.Suspended, errs[4] = bulk.IsSwitchedOff(values, "suspended", "active")
	}
	if err := cmp.Or(cmp.Or(errs[:]...), c.Validate()); err != nil {
		return l, err
	}
	l.Key, l.Removes = c.ID, c.Remove
	l.Item, err = json.Marshal(c)
	return l, err
}

func parseBillingDay(text string) (int, error) {
	if text == "" || text == "-" {
		return 0, nil
	}
	if date, err := time.Parse(time.DateOnly, text); err == nil {
		return date.Day(), nil
	}
	day, err := strconv.ParseFloat(text, 64) // data frames write 17.0
	if err != nil || day != float64(int(day)) {
		return 0, fmt.Errorf("billing_day is %.40q, want 1 to 31, or a date such as 2030-01-17", text)
	}
	return int(day), nil
}

func (im *customerImport) send(ctx context.Context, batch []bulk.Line, dryRun bool) ([]bulk.Result, error) {
	if dryRun {
		return im.plan(batch)
	}
	var items []json.RawMessage
	for _, l := range batch {
		items = append(items, l.Item)
	}
	var out struct{ Results []bulk.Result }
	err := im.client.AskWithin(ctx, remote.SlowTimeout, http.MethodPost, "/v1/customers",
		api.CustomersRequest{Customers: items}, &out)
	if err == nil && len(out.Results) != len(batch) {
		err = cli.Unknown(fmt.Errorf("%s returned results for %d of %d lines",
			im.client.Addr, len(out.Results), len(batch)))
	}
	return out.Results, err
}

func (im *customerImport) plan(batch []bulk.Line) ([]bulk.Result, error) {
	stored, err := im.stored()
	results := make([]bulk.Result, len(batch))
	for i, l := range batch {
		var c policy.CustomerChange
		if err := json.Unmarshal(l.Item, &c); err != nil {
			return nil, err
		}
		if set, err := im.policies(); err != nil {
			results[i].Warning = bulk.UncheckedWarning(err)
		} else {
			checkCustomer(set, &c, &results[i])
		}
		var after *policy.Customer
		if !c.Remove {
			after = new(c.Apply(*cmp.Or(stored[c.ID], new(policy.Customer))))
		}
		results[i].Was, _ = json.Marshal(stored[c.ID]) // a record can always be encoded
		results[i].Limits, _ = json.Marshal(after)
	}
	return results, err
}

// checkCustomer gives r the error or warning with which a node that has the policies would answer c.
func checkCustomer(set *policy.Set, c *policy.CustomerChange, r *bulk.Result) {
	if err := set.CheckCustomer(c); err != nil {
		r.Refuse(strings.TrimPrefix(err.Error(), policy.ErrInvalid.Error()+": "))
	} else if !c.Remove {
		r.Warning = set.UnknownTier(c.Apply(policy.Customer{}).Tier)
	}
}

func (im *customerImport) listAll(ctx context.Context) (map[string]*policy.Customer, error) {
	all := make(map[string]*policy.Customer)
	for page, err := range customerPages(ctx, im.client, "") {
		if err != nil {
			return nil, err
		}
		for i := range page {
			all[page[i].ID] = &page[i]
		}
	}
	return all, nil
}
