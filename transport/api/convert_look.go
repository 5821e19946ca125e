package api

import (
	"encoding/json"
	"fmt"
	"regexp"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// limitsToProto converts Decision.Limits.
func limitsToProto(all *[]policy.LimitUsage) *drosselv1.LimitList {
	if all == nil {
		return nil
	}
	out := new(drosselv1.LimitList)
	for _, l := range *all {
		item := &drosselv1.LimitUsage{
			Policy: l.Policy, Name: l.Name, Unit: l.Unit, Limit: string(l.Limit), MaxOverage: string(l.MaxOverage),
			Used: string(l.Used), Overage: string(l.Overage), Reserved: string(l.Reserved), Remaining: string(l.Remaining),
		}
		if !l.Renews.IsZero() {
			item.Renews = timestamppb.New(l.Renews)
		}
		if c := l.Credits; c != nil {
			item.Credits = &drosselv1.Balance{Balance: c.Balance, Granted: c.Granted, Used: c.Used}
		}
		out.Items = append(out.Items, item)
	}
	return out
}

// amountSyntax matches the amounts of a LimitUsage. Any other text in a json.Number fails its encoding.
var amountSyntax = regexp.MustCompile(`^(0|[1-9][0-9]*)(\.[0-9]+)?$`)

// limitsFromProto is the inverse of limitsToProto. Any error wraps errUndecided.
func limitsFromProto(in *drosselv1.LimitList) (_ *[]policy.LimitUsage, err error) {
	if in == nil {
		return nil, nil
	}
	amount := func(text string) json.Number {
		if text != "" && !amountSyntax.MatchString(text) {
			err = fmt.Errorf("%w: %w: invalid amount %.40q", errUndecided, errMalformed, text)
		}
		return json.Number(text)
	}
	all := make([]policy.LimitUsage, len(in.GetItems()))
	for i, item := range in.GetItems() {
		all[i] = policy.LimitUsage{
			Policy: item.GetPolicy(), Name: item.GetName(), Unit: item.GetUnit(), Limit: amount(item.GetLimit()),
			MaxOverage: amount(item.GetMaxOverage()), Used: amount(item.GetUsed()), Overage: amount(item.GetOverage()),
			Reserved: amount(item.GetReserved()), Remaining: amount(item.GetRemaining()),
		}
		if item.GetRenews() != nil {
			all[i].Renews = item.GetRenews().AsTime()
		}
		if c := item.GetCredits(); c != nil {
			all[i].Credits = &policy.Balance{Balance: c.GetBalance(), Granted: c.GetGranted(), Used: c.GetUsed()}
		}
	}
	return &all, err
}
