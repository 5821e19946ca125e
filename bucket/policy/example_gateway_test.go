package policy_test

import (
	"fmt"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A gateway to language models limits tokens and requests under way for each customer and model, and what a customer spends in a month. Customers who
// do not pay get less.
func ExampleParse_gateway() {
	const text = `version: 1
prices: {"large-*": {input_tokens: 3, output_tokens: 15}, default: {input_tokens: 0.2, output_tokens: 0.8}}      # for a million
policies:
  chat:
    key: [tenant, model]
    limits: {input_tokens: 200k/min, output_tokens: 40k/min, in_flight: 50}
    tiers: {free: {limits: {input_tokens: 10k/min, in_flight: 2}}}      # changes these, keeps the others
    with: [spend]
  spend: {key: [tenant], limits: {price: 2000/month}}
`
	set, err := policy.Parse("limits.yaml", []byte(text))
	if err != nil {
		fmt.Println(err)
		return
	}
	x, err := set.Explain(&policy.Request{
		Policy:     "chat",
		Attributes: map[string]string{"tenant": "acme", "tier": "free", "model": "large-2"},
		Costs:      map[string]int64{"input_tokens": 800, "output_tokens": 90},
	})
	if err != nil {
		fmt.Println(err)
	}
	fmt.Print(x)
	// Output:
	// chat applies: named by the request
	//   key     acme|large-2
	//   limits  tier free
	//     input_tokens: 10k/min, burst 10000, takes 800 input_tokens
	//     output_tokens: 40k/min, burst 40000, takes 90 output_tokens
	//     in_flight: in_flight 2, takes 1 request
	//   with    spend
	// spend applies: decided with chat
	//   key     acme
	//   limits  its own limits
	//     price: quota 2k/month, takes 0.00375 price
}
