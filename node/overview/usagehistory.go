package overview

import "time"

// A HistoryQuery selects the usage history of one policy.
type HistoryQuery struct {
	Policy string
	// From and Until are UTC dates such as 2027-01-31. Until is exclusive. Default: the current month.
	From, Until string
	// Subject is one customer. If it is empty, the report covers all customers.
	Subject string
	// By has any of "day", "subject" and "model". Default: subject.
	By []string
	// ForSubject marks a report that its subject may see. It starts after the last day on which the policy
	// was metered by other attributes, because the same name may then have been another customer's.
	ForSubject bool
	// Unusual selects the days on which a customer has used far more than in the two weeks before. The
	// rows are by day and subject, and the default range is yesterday and today.
	Unusual bool
}

// RecentHistory returns the query for a subject's last 31 days, by day and model.
func RecentHistory(policy, subject string, now time.Time) HistoryQuery {
	day := func(offset int) string { return now.UTC().AddDate(0, 0, offset).Format(time.DateOnly) }
	return HistoryQuery{
		Policy: policy, Subject: subject, From: day(-30), Until: day(1), By: []string{"day", "model"},
		ForSubject: true,
	}
}

// UsageHistory has the sums of a policy's usage events. Amounts are exact decimals, by unit.
type UsageHistory struct {
	Policy string `json:"policy"`
	From   string `json:"from"`
	Until  string `json:"until"`
	// Rows are sorted by day, subject and model.
	Rows  []HistoryRow      `json:"rows"`
	Total map[string]string `json:"total"`
	// Complete reports whether Missing is empty.
	Complete bool         `json:"complete"`
	Missing  []HistoryGap `json:"missing"`
}

// A HistoryRow has the fields that its query groups by. Refunds can make its amounts negative.
type HistoryRow struct {
	Day     string            `json:"day,omitempty"`
	Subject string            `json:"subject,omitempty"`
	Model   string            `json:"model,omitempty"`
	Usage   map[string]string `json:"usage"`
	// Usual is set in a report of unusual usage. It has a busy day's amount in each unit that stands out.
	Usual map[string]string `json:"usual,omitempty"`
}

// A HistoryGap is a range of days in which the usage at a node may be missing. Until is exclusive.
type HistoryGap struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
	From   string `json:"from"`
	Until  string `json:"until"`
}
